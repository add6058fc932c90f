/* SPDX-License-Identifier: Apache-2.0 */
/* completeness.h: tracks whether this node and the cluster have each other's shared values.
 *
 * Three flags in this node's system lane tell the other members (docs/ALGORITHM.md):
 *
 *   "partial"   A transfer to this node has not ended. It may have a later write of some process
 *               without an earlier one, so a purge by this node could cover a value in use.
 *   "cut"       Set with "partial" if the transfer was interrupted.
 *   "restored"  This node's data directory may have entries that are in no lane yet, so a new
 *               member must not conclude that a key is not set. */
#ifndef GB_ENGINE_SHARED_COMPLETENESS_H
#define GB_ENGINE_SHARED_COMPLETENESS_H

#include "engine/core/base.h"
#include "state/map.h"

typedef struct gb_completeness {
    gb_time_us partial_at; /* the latest sign of an unfinished transfer; GB_NO_TIME: complete */
    bool is_cut;
    bool is_restored;
    uint8_t published; /* the flags that are in the lane */
    /* A record for the data directory, which is in no lane or table; NULL until it is needed. */
    gb_record *stored;
} gb_completeness;

/* Call before merging a record of another participant's lane. Errors: GB_ENOMEM. */
gb_err gb_completeness_note_arrival(gb_engine *e, const gb_participant *publisher);
/* Whether a delta from the data directory is gb_completeness.stored. */
bool gb_completeness_is_stored_as(const gb_delta *delta);
/* Takes that delta. Errors: GB_EMALFORMED, GB_ENOMEM. */
gb_err gb_completeness_restore(gb_engine *e, const gb_delta *delta);
/* Updates and publishes the flags. Returns when to call it again if nothing changes before. */
gb_time_us gb_completeness_work(gb_engine *e, bool has_lanes);
/* Whether a live member has yet to publish what it has restored. */
bool gb_completeness_awaits_member(const gb_engine *e);

#endif
