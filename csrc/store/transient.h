/* SPDX-License-Identifier: Apache-2.0 */
/* transient.h: the own user keys that the journal must not hold. Only the loop's thread uses it.
 *
 * The journal sees a key that becomes transient as deleted, and sees nothing more of it until it is
 * an ordinary key again. So the journal's format knows nothing of transient keys.
 *
 * A key is transient while it is listed here and the map has a visible value for it. The map does
 * not report the end of a TTL, so such a key stays listed until the next sweep or change. */
#ifndef GB_STORE_TRANSIENT_H
#define GB_STORE_TRANSIENT_H

#include "platform/list.h"
#include "runtime/handoff/pending.h"
#include "runtime/loop/loop.h"
#include "state/map.h"

typedef struct gb_transients {
    const gb_allocator *allocator;
    const gb_map *map;
    gb_table keys;
    gb_list expiring; /* the keys whose latest value has a TTL */
    gb_timer sweep_timer;
    gb_time_us sweep_at; /* UINT64_MAX: no sweep is planned */
} gb_transients;

/* What a change does to its key. */
typedef enum gb_transient_step {
    GB_TRANSIENT_NONE,     /* the key is and stays an ordinary one */
    GB_TRANSIENT_BEGINS,   /* the key had no value */
    GB_TRANSIENT_REPLACES, /* as BEGINS, but the journal must delete the key's former value */
    GB_TRANSIENT_STAYS,
    GB_TRANSIENT_ENDS,
} gb_transient_step;

void gb_transients_init(gb_transients *set, const gb_allocator *allocator);
void gb_transients_deinit(gb_transients *set);
/* Borrows `map` until deinit. Errors: GB_ENOMEM. */
gb_err gb_transients_start(gb_transients *set, gb_loop *loop, const gb_map *map);
/* No change may follow. The keys stay listed for the last rewrite of the journal. */
void gb_transients_stop(gb_transients *set);

/* Whether the key of `record` is listed. */
bool gb_transients_has(const gb_transients *set, const gb_record *record);

/* Call before the map takes the change. Commit or cancel must follow in the same turn.
 * Errors: GB_ENOMEM: nothing has changed, and `*step` is GB_TRANSIENT_NONE. */
gb_err gb_transients_prepare(gb_transients *set, const gb_pending_change *change, gb_time_us now,
                             gb_transient_step *step);
/* The map has taken the change. */
void gb_transients_commit(gb_transients *set, const gb_record *record, gb_transient_step step);
/* The map has refused the change. */
void gb_transients_cancel(gb_transients *set, const gb_record *record, gb_transient_step step);

#endif
