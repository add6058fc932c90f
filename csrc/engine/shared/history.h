/* SPDX-License-Identifier: Apache-2.0 */
/* history.h: the writes that this node knows to be obsolete. It refuses and removes them, so a
 * deleted value stays deleted after its tombstone is gone.
 *
 * The invariant: for each obsolete write, this node's table has a greater write of its key, or the
 * key was deleted by a write that is at least as great. So only a deletion can leave a key without
 * a value. A write becomes obsolete in two ways, and both keep the invariant:
 *
 *   - It loses against another write in this table.
 *   - A summary names it, and this node has the writes that the summary needs (adoption.h).
 *
 * An id alone does not remove or refuse a write, because two writes may have the same (reissue.h).
 * By the invariant, an obsolete write that no entry beats was deleted, and the purge of that
 * deletion has raised its key's floor. So the node also requires that floor.
 *
 * Tests/model checks these rules, and docs/design/SHARED-STATE.md explains them. */
#ifndef GB_ENGINE_SHARED_HISTORY_H
#define GB_ENGINE_SHARED_HISTORY_H

#include "engine/core/base.h"
#include "engine/shared/floors.h"
#include "engine/shared/id_set.h"

/* Beyond this, the oldest processes that have no write in the table are forgotten. */
#define GB_HISTORY_PROCESSES_MAX 65536u

typedef struct gb_history {
    gb_buf obsolete;
    gb_buf losers;        /* not normalized; the next review adds them to `obsolete` */
    gb_time_us review_at; /* GB_NO_TIME: a review would change nothing */
    gb_time_us reviewed_at;
    uint64_t purged_until; /* the greatest of the adopted summaries */
    gb_floors floors;      /* of all summaries, adopted or not */

    /* The results of the latest review. */
    gb_buf unshared;         /* the obsolete writes that no adopted summary names */
    uint32_t waiting_count;  /* summaries that are not adopted */
    uint32_t outdated_count; /* values that a full summary names, which is not adopted */
    uint32_t revived_count;  /* see gb_shared_doubts */
} gb_history;

/* How much of the cluster's table a node can be expected to have. */
typedef enum gb_review_moment {
    GB_REVIEW_CATCHING_UP,
    GB_REVIEW_CAUGHT_UP, /* or it has just read its whole data directory */
} gb_review_moment;

void gb_history_init(gb_history *history, const gb_allocator *allocator);
void gb_history_deinit(gb_history *history);

/* Call before a valid full summary or purge record enters the table. Errors: GB_ENOMEM. */
gb_err gb_history_raise_floors(gb_engine *e, const gb_write *summary);
/* Whether the id of a valid write is obsolete. */
bool gb_history_names(const gb_engine *e, const gb_write *write);
/* Whether a purged deletion of the record's key may have beaten its write. */
bool gb_history_was_purged(const gb_engine *e, const gb_record *record, const gb_write *write);
/* Whether the valid write of a record must stay out of the table. */
bool gb_history_excludes(const gb_engine *e, const gb_record *record, const gb_write *write);
/* These ids are no longer obsolete, unless a summary in the table says so.
 * Errors (nothing changed): GB_ENOMEM. */
gb_err gb_history_forget(gb_engine *e, const gb_buf *ids);
/* Call when a write has lost against the entry of its key. Errors: GB_ENOMEM. */
gb_err gb_history_add_loser(gb_engine *e, gb_write_id id);
/* Plans a review. It walks the table, so the pause before it grows with the table. */
void gb_history_review_later(gb_engine *e);
/* The same with a much shorter pause. */
void gb_history_review_soon(gb_engine *e);
/* Adopts the summaries that can be adopted, and removes the entries that are obsolete then.
 * Errors (nothing changed, and the review is planned again): GB_ENOMEM. */
gb_err gb_history_review(gb_engine *e, gb_review_moment moment);

#endif
