/* SPDX-License-Identifier: Apache-2.0 */
/* purge.h: forgets old deletions without letting the deleted values come back.
 *
 * A *purge record* names obsolete writes by their ids: the deletions that its writer removed, and
 * the writes that its marks (marks.h) show as replaced. It never names a write merely because its
 * writer lacked it, so a node with an incomplete table cannot remove a live value.
 *
 * Purge records are entries of the table, so they are held and stored like values. A purge record
 * includes the earlier ones that its writer knew, and makes them obsolete. */
#ifndef GB_ENGINE_SHARED_PURGE_H
#define GB_ENGINE_SHARED_PURGE_H

#include "engine/shared/id_set.h"

/* Beyond this, a purge record leaves out the oldest processes that have no write in use. */
#define GB_PURGE_PROCESSES_MAX 65536u

typedef struct gb_purge_plan {
    gb_time_us at;            /* when it is carried out; GB_NO_TIME: there is no plan */
    uint64_t candidates_hash; /* of the table when the plan began */
    bool has_chosen;
    uint64_t until; /* the stamp of the latest chosen deletion */
} gb_purge_plan;

/* ---- purge_record.c: `bytes` is the value of a purge record ---------------------------------- */

bool gb_purge_record_is_valid(gb_slice bytes);
uint32_t gb_purge_record_count(gb_slice bytes);
/* The last write that the record's writer knew of a process, by position or by process. Number 0:
 * it knew none. */
gb_write_id gb_purge_record_last_at(gb_slice bytes, uint32_t position);
uint32_t gb_purge_record_last(gb_slice bytes, uint64_t process);
bool gb_purge_record_names(gb_slice bytes, gb_write_id id);
/* Adds the named ids to a set, and an empty range for the last write of each process. */
void gb_purge_record_collect(gb_slice bytes, gb_buf *set);
/* Both sets are normalized. `known` has `obsolete`, and `in_use_count` more ids at most. */
void gb_purge_record_encode(gb_buf *out, const gb_buf *obsolete, const gb_buf *known,
                            uint32_t in_use_count);

/* ---- purge.c --------------------------------------------------------------------------------- */

/* Whether a purge record in the table names the id. */
bool gb_purge_names(const gb_engine *e, gb_write_id id);
/* The depth (value_form.h) of a new write with this stamp. */
uint32_t gb_purge_depth_at(const gb_engine *e, uint64_t stamp);
/* Whether the purge records take the place of this entry. */
bool gb_purge_makes_obsolete(const gb_engine *e, const gb_write *write);
/* Fills a normalized set with the ids that this node has, or knows to be obsolete. */
void gb_purge_collect_known(const gb_engine *e, gb_buf *set);
/* Purges if there are too many deletions or marks. Returns when to call it again. */
gb_time_us gb_purge_work(gb_engine *e);
void gb_purge_cancel(gb_engine *e);
/* The time in which anti-entropy begins to repair a difference to a linked member. */
uint64_t gb_purge_settle_time(const gb_engine *e);
/* Whether some system lane is known to be incomplete here. */
bool gb_purge_is_pulling(const gb_engine *e);

#endif
