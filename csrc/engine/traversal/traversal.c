/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/traversal/traversal.h"

#include <goferbroke/traversal.h>

#include "engine/overlay/dial.h"
#include "engine/traversal/punch.h"
#include "engine/traversal/reachability.h"
#include "engine/traversal/tunnel.h"
#include "platform/alloc.h"

/* The limit of concurrent attempts. A node has fewer neighbours than this, unless it is one of a
 * few members with a detector, which observe all others. */
#define ATTEMPTS_MAX 64u
/* An attempt first waits this long for ordinary dials, unless the two nodes are behind different
 * NATs. The node with the greater name waits this long again, so that both do not start at once. */
#define PATIENCE (4 * ENGINE_S)
#define HOME_POLL (250 * ENGINE_MS)
/* For the handshake on a punched or relayed connection. */
#define HANDSHAKE_TIME (2 * ENGINE_S)
#define RETRY_PAUSE_MIN (500 * ENGINE_MS)
#define RETRY_PAUSE_MAX (8 * ENGINE_S)
/* Between tries to replace a relayed link with a direct one. */
#define UPGRADE_PAUSE_MIN (10 * ENGINE_S)
#define UPGRADE_PAUSE_MAX (320 * ENGINE_S)

typedef enum attempt_step { STEP_BEGIN, STEP_HOME_DIALLED, STEP_PUNCHING } attempt_step;

/* Exists while a neighbour behind NAT has no link, or only a relayed one. */
typedef struct attempt {
    gb_list_node node;
    uint32_t slot;
    uint64_t generation;
    attempt_step step;
    bool is_relayed;
    uint32_t round;
    gb_time_us at;
    uint64_t carrier; /* in STEP_PUNCHING */
} attempt;

void gb_engine_enable_traversal(gb_engine *e, bool may_relay)
{
    e->features |= GB_FEATURE_TRAVERSAL;
    e->nat.may_relay = may_relay;
}

static attempt *attempt_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, attempt, node);
}

static void attempt_free(gb_engine *e, attempt *a)
{
    gb_list_remove(&a->node);
    e->nat.attempt_count--;
    gb_free(e->allocator, a);
}

void traversal_deinit(gb_engine *e)
{
    GB_LIST_EACH_SAFE(node, next, &e->nat.attempts)
    {
        attempt_free(e, attempt_of(node));
    }
    tunnel_deinit(e);
}

static bool needs_attempt(const gb_engine *e, const gb_peer *peer)
{
    return peer != NULL && peer->is_behind_nat && peer->is_wanted && !peer_is_self(e, peer) &&
           (peer->link == NULL || peer->link->nat.route == LINK_RELAYED);
}

static bool is_lesser(const gb_engine *e, const gb_peer *peer)
{
    return gb_slice_compare(engine_name(e), peer_name(e, peer)) < 0;
}

static void restart(gb_engine *e, attempt *a, const gb_peer *peer)
{
    a->step = STEP_BEGIN;
    a->round = 0;
    a->is_relayed = peer->link != NULL;
    gb_homes homes;
    reachability_read(e, peer, &homes);
    bool is_behind_another = e->nat.home_count > 0 &&
                             !gb_slice_equal(homes.observed, gb_slice_from_str(e->nat.observed));
    if (a->is_relayed) {
        a->at = e->now + (is_lesser(e, peer) ? UPGRADE_PAUSE_MIN : UPGRADE_PAUSE_MAX);
    } else {
        a->at = e->now + (is_behind_another ? 0 : PATIENCE) + (is_lesser(e, peer) ? 0 : PATIENCE);
    }
}

static void end_round(gb_engine *e, attempt *a)
{
    a->step = STEP_BEGIN;
    a->round++;
    uint32_t shift = a->round < 8 ? a->round : 8;
    gb_time_us pause = a->is_relayed ? earlier(UPGRADE_PAUSE_MIN << shift, UPGRADE_PAUSE_MAX)
                                     : earlier(RETRY_PAUSE_MIN << shift, RETRY_PAUSE_MAX);
    a->at = e->now + HANDSHAKE_TIME + gb_rng_below(&e->rng, pause);
}

/* The neighbour's homes take turns. */
static gb_peer *pick_home(const gb_engine *e, const attempt *a, const gb_peer *peer)
{
    gb_homes homes;
    reachability_read(e, peer, &homes);
    for (uint32_t i = 0; i < homes.count; i++) {
        const gb_participant *p = gb_map_find(e->map, homes.names[(a->round + i) % homes.count]);
        gb_peer *home = p == NULL ? NULL : peer_at(e, p->slot);
        if (home != NULL && peer_is_live(home) && !peer_is_self(e, home)) {
            return home;
        }
    }
    return NULL;
}

static void begin_punch(gb_engine *e, attempt *a, gb_peer *peer)
{
    if (a->step == STEP_BEGIN && a->is_relayed && peer->dialling == NULL) {
        (void)ring_dial(e, peer, DIAL_FOR_TRAVERSAL);
    }
    gb_peer *home = pick_home(e, a, peer);
    if (home != NULL && link_is_carrier(home->link)) {
        gb_time_us wait = ENGINE_PUNCH_DELAY + ENGINE_PUNCH_TIMEOUT +
                          2 * (gb_time_us)home->link->nat.round_trip_us;
        punch_request(e, home->link, peer);
        home->link->nat.kept_until = e->now + wait + ENGINE_S;
        a->carrier = home->link->id;
        a->step = STEP_PUNCHING;
        a->at = e->now + wait;
    } else if (home != NULL && (home->dialling != NULL ||
                                (a->step == STEP_BEGIN && reachability_dial_home(e, home)))) {
        a->step = STEP_HOME_DIALLED;
        a->at = e->now + HOME_POLL;
    } else {
        end_round(e, a);
    }
}

static void advance(gb_engine *e, attempt *a, gb_peer *peer)
{
    if (a->step != STEP_PUNCHING) {
        begin_punch(e, a, peer);
        return;
    }
    gb_link *carrier = link_find(e, a->carrier);
    if (!a->is_relayed && carrier != NULL) {
        tunnel_dial(e, carrier, peer);
    }
    end_round(e, a);
}

static bool has_attempt(const gb_engine *e, const gb_peer *peer)
{
    GB_LIST_EACH(node, &e->nat.attempts)
    {
        if (attempt_of(node)->slot == peer->slot) {
            return true;
        }
    }
    return false;
}

static void update_attempts(gb_engine *e)
{
    GB_LIST_EACH_SAFE(node, next, &e->nat.attempts)
    {
        attempt *a = attempt_of(node);
        const gb_peer *peer = peer_at(e, a->slot);
        if (!needs_attempt(e, peer) || peer->generation != a->generation) {
            attempt_free(e, a);
        } else if (a->is_relayed != (peer->link != NULL)) {
            restart(e, a, peer);
        }
    }
    for (uint32_t slot = 0; e->nat.has_seen_nat && slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (!needs_attempt(e, peer) || e->nat.attempt_count >= ATTEMPTS_MAX ||
            has_attempt(e, peer)) {
            continue;
        }
        attempt *a = gb_alloc_zeroed(e->allocator, sizeof *a);
        if (a == NULL) {
            engine_plan(e, JOB_NAT, e->now + ENGINE_S);
            return;
        }
        a->slot = slot;
        a->generation = peer->generation;
        gb_list_push_back(&e->nat.attempts, &a->node);
        e->nat.attempt_count++;
        restart(e, a, peer);
    }
}

void traversal_work(gb_engine *e)
{
    if (engine_is_leaving(e) || (e->features & GB_FEATURE_TRAVERSAL) == 0) {
        return;
    }
    gb_time_us next = earlier(reachability_due(e), punch_due(e));
    update_attempts(e);
    GB_LIST_EACH(node, &e->nat.attempts)
    {
        attempt *a = attempt_of(node);
        if (e->now >= a->at) {
            advance(e, a, peer_at(e, a->slot));
        }
        next = earlier(next, a->at);
    }
    engine_plan(e, JOB_NAT, next);
}
