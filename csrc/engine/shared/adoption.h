/* SPDX-License-Identifier: Apache-2.0 */
/* adoption.h: decides which summaries of the table count on this node.
 *
 * A summary proves that replacements existed, and not that they have arrived or survive. So it
 * counts only where each write that it needs is in the table or is obsolete itself. */
#ifndef GB_ENGINE_SHARED_ADOPTION_H
#define GB_ENGINE_SHARED_ADOPTION_H

#include "engine/shared/history.h"
#include "engine/shared/summary.h"
#include "engine/shared/table.h"

typedef enum gb_claim_state {
    GB_CLAIM_WAITING,
    GB_CLAIM_ADOPTED_NOW,
    GB_CLAIM_ADOPTED_BEFORE,
} gb_claim_state;

/* A summary or purge record of the table, decoded. */
typedef struct gb_claim {
    gb_shared_entry *entry;
    gb_summary summary;
    gb_buf missing; /* needed, and neither in the table nor known to be obsolete */
    gb_claim_state state;
} gb_claim;

typedef struct gb_adoption {
    gb_buf held;        /* the ids of the table's values and deletions */
    gb_buf repeated;    /* those of them that two entries have */
    gb_buf claims;      /* of gb_claim */
    gb_buf bookkeeping; /* of gb_shared_entry *: all that are not in `held`, in the table's order */
} gb_adoption;

/* Changes nothing in the engine. `obsolete` has the losers. Close `out` also after an error.
 * Errors: GB_ENOMEM. */
gb_err gb_adoption_open(const gb_engine *e, const gb_buf *obsolete, gb_review_moment moment,
                        gb_adoption *out);
void gb_adoption_close(gb_adoption *adoption);

static inline size_t gb_adoption_count(const gb_adoption *adoption)
{
    return adoption->claims.len / sizeof(gb_claim);
}
static inline gb_claim *gb_adoption_at(const gb_adoption *adoption, size_t position)
{
    return (gb_claim *)(void *)adoption->claims.base + position;
}

#endif
