/* SPDX-License-Identifier: Apache-2.0 */
/* news.h: spreading joins, leaves and accusations on rings (docs/design/PUSH.md). */
#ifndef GB_ENGINE_REPLICATION_NEWS_H
#define GB_ENGINE_REPLICATION_NEWS_H

#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "platform/limits.h"
#include "state/map.h"

/* A new member's lane of up to this size costs less as a duplicate than as I-HAVE and GRAFT. */
#define NEWS_FIRST_SIZE_MAX (2 * GB_KIB)

/* Of several accusations in one update, the kind that is listed last counts. */
typedef enum gb_news_kind {
    NEWS_NONE,  /* an ordinary update, which takes its origin's tree */
    NEWS_FACTS, /* a new member's first system facts */
    NEWS_JOIN,
    NEWS_LEAVE,
    NEWS_FAILURE,   /* crash reports and verdicts */
    NEWS_SUSPICION, /* any other accusation, or a retraction: links may have failed silently */
    NEWS_ALARM,     /* the first suspicion of a member, which starts its timeout */
} gb_news_kind;

typedef struct gb_news {
    gb_news_kind kind;
    const gb_peer *crashed; /* the target, if the news is a single crash report; otherwise NULL */
} gb_news;

/* A mesh relays nothing, the trunk ignores zones, and a leaving node uses every link. */
static inline bool gb_news_is_used(const gb_engine *e)
{
    return !e->rings.is_mesh && e->rings.zones == NULL && !engine_is_leaving(e);
}
/* Classifies the records of a lane that follow version `before`. */
gb_news gb_news_read(const gb_engine *e, const gb_participant *p, gb_lane lane, uint64_t before);
/* Sends the news of `p` to the peers that lack it, now or with the next batch. */
void gb_news_spread(gb_engine *e, const gb_participant *p, gb_news_kind kind);
/* Whether so much news has come lately that batches wait for their turn. */
bool gb_news_is_busy(const gb_engine *e);

#endif
