/* SPDX-License-Identifier: Apache-2.0 */
/* purge.h: forgets old deletions without letting the deleted values come back.
 *
 * A time alone cannot tell a deleted value from one that the purging member never saw, such as a
 * write in a partition or by a slow clock. So a *purge record* states what that member knew. For
 * each writing process it has a *cover*, a number up to which the member has seen the writes of
 * that process, and the numbers up to there that are still in use. Every other write that it covers
 * is obsolete, on every node and in every directory.
 *
 * A later member must be able to cover writes that were replaced before it joined. So when a write
 * is replaced by that of another process, a *mark* notes its process and number.
 *
 * Purge records and marks are entries of the table, so they are held and stored like values. A
 * purge record includes the earlier ones that its writer knew, and makes them obsolete. */
#ifndef GB_ENGINE_SHARED_PURGE_H
#define GB_ENGINE_SHARED_PURGE_H

#include "engine/shared/value_form.h"
#include "platform/buf.h"

/* Beyond this, a purge record leaves out the oldest processes that have no write in use. */
#define GB_PURGE_PROCESSES_MAX 65536u

typedef struct gb_purge_plan {
    gb_time_us at;            /* when it is carried out; GB_NO_TIME: there is no plan */
    uint64_t candidates_hash; /* of the table when the plan began */
    gb_write_id *covers;      /* by process; NULL until the deletions are chosen */
    uint32_t cover_count;
    uint64_t until; /* the stamp of the latest chosen deletion */
} gb_purge_plan;

/* ---- purge_record.c: `bytes` is the value of a purge record ---------------------------------- */

bool gb_purge_record_is_valid(gb_slice bytes);
uint32_t gb_purge_record_count(gb_slice bytes);
gb_write_id gb_purge_record_cover(gb_slice bytes, uint32_t position);
bool gb_purge_record_makes_obsolete(gb_slice bytes, const gb_write *write);
/* Both arrays are sorted, and `covers` has the process of each id in `in_use`. */
void gb_purge_record_encode(gb_buf *out, const gb_write_id *covers, uint32_t cover_count,
                            const gb_write_id *in_use, uint32_t in_use_count);

/* ---- purge.c --------------------------------------------------------------------------------- */

/* Purges if there are too many deletions. Returns when to call it again. */
gb_time_us gb_purge_work(gb_engine *e);
void gb_purge_cancel(gb_engine *e);
/* The time in which anti-entropy begins to repair a difference to a linked member. */
uint64_t gb_purge_settle_time(const gb_engine *e);
/* Whether some system lane is known to be incomplete here. */
bool gb_purge_is_pulling(const gb_engine *e);

#endif
