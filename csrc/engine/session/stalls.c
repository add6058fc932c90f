/* SPDX-License-Identifier: Apache-2.0 */
/* stalls.c: notices members whose links open and then stop carrying data, again and again.
 *
 * A path that drops large packets lets the handshake pass, and blocks the stream at the first large
 * frame. A link has stalled if it ends in silence although a new connection to the same process
 * works at once. After a crash, or during a freeze or a partition, no new connection works. */
#include "engine/session/stalls.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/effects.h"

#define STALLS_BEFORE_REPORT 3u
/* The next link must open this soon, or the member was simply out of reach. */
#define STALL_RELINK_BOUND (3 * ENGINE_S)
/* A link that has carried data for this long has worked. */
#define STALL_HEALTHY_AGE (10 * ENGINE_S)

static gb_stall_streak *streak_find(gb_engine *e, const gb_peer *peer)
{
    for (uint32_t i = 0; i < ENGINE_STALL_STREAKS; i++) {
        gb_stall_streak *streak = &e->stall_streaks[i];
        if (streak->count > 0 && streak->slot == peer->slot &&
            streak->generation == peer->generation) {
            return streak;
        }
    }
    return NULL;
}

/* Returns NULL if all places are in use. Replacing a current streak would keep a node with many
 * stalling links from ever counting to the threshold. */
static gb_stall_streak *streak_begin(gb_engine *e, const gb_peer *peer)
{
    for (uint32_t i = 0; i < ENGINE_STALL_STREAKS; i++) {
        gb_stall_streak *streak = &e->stall_streaks[i];
        if (streak->count == 0 || e->now > streak->stalled_at + 4 * e->settings.link_timeout_us) {
            *streak = (gb_stall_streak){.slot = peer->slot, .generation = peer->generation};
            return streak;
        }
    }
    return NULL;
}

static void report(gb_engine *e, const gb_peer *peer, gb_stall_streak *streak)
{
    if (streak->count < STALLS_BEFORE_REPORT || streak->is_reported) {
        return;
    }
    streak->is_reported = true;
    gb_event event = event_make(e, GB_EVENT_LINK_STALLED);
    event.name = peer_name(e, peer);
    event.generation = peer->generation;
    event.count = streak->count;
    effect_notify(e, &event);
}

void stalls_link_closed(gb_engine *e, const gb_link *link, const gb_link *sibling, uint8_t cause)
{
    if (engine_is_stopped(e) || link->nat.route == LINK_RELAYED) {
        return; /* the silence of a relayed link may be the relay's */
    }
    gb_stall_streak *streak = streak_find(e, link->peer);
    bool has_worked =
        link->versions.is_agreed || link->heard_at > link->established_at + STALL_HEALTHY_AGE;
    /* A link that has worked ends the streak. One with an unfinished comparison of the own lanes
     * does not count as working, because this node has held back its writes on it. */
    if (streak != NULL && has_worked && link->continuity.compared_lanes == 0) {
        streak->count = 0;
        streak = NULL;
    }
    bool is_silent =
        cause == GB_CLOSE_TIMED_OUT ||
        e->now > link_silent_since(link) + e->settings.heartbeat_interval_us + ENGINE_S;
    if (!is_silent) {
        return;
    }
    streak = streak != NULL ? streak : streak_begin(e, link->peer);
    if (streak == NULL) {
        return;
    }
    streak->count += streak->count < UINT32_MAX ? 1 : 0;
    streak->stalled_at = e->now;
    streak->is_reported = false;
    if (sibling != NULL && sibling->established_at > link->heard_at) {
        report(e, link->peer, streak);
    }
}

void stalls_link_opened(gb_engine *e, const gb_peer *peer)
{
    gb_stall_streak *streak = streak_find(e, peer);
    if (streak != NULL && e->now > streak->stalled_at + STALL_RELINK_BOUND) {
        streak->count = 0;
    } else if (streak != NULL) {
        report(e, peer, streak);
    }
}
