/* SPDX-License-Identifier: Apache-2.0 */
/* attempts.c: see attempts.h. */
#include "engine/overlay/attempts.h"

#include "engine/core/base.h"
#include "engine/core/peer.h"
#include "engine/overlay/seeds.h"
#include "platform/limits.h"

/* A node at the address may be starting or restarting. */
#define ATTEMPT_PATIENCE (600 * ENGINE_S)
/* A reaped member may be behind a partition of any length, so its address never expires. After the
 * patience it is dialled rarely, because most such members have crashed. */
#define ATTEMPT_PATIENCE_AFTER_REAPING (3600 * ENGINE_S)
#define ATTEMPT_RARE_DIAL_PAUSE (600 * ENGINE_S)
/* The member has gone for good, but a name or a load balancer may lead to another one. */
#define ATTEMPT_PATIENCE_AT_END (30 * ENGINE_S)

static void keep_attempt(const gb_engine *e, gb_seed *seed, gb_attempt state, uint64_t patience)
{
    seed->attempt = state;
    seed->expires_at = e->now + patience;
}

/* The other member that advertises the address and has not left, or NULL. */
static const gb_peer *find_member_at(const gb_engine *e, const gb_seed *seed)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && !peer_is_self(e, peer) && peer->status != GB_STATUS_LEFT &&
            gb_seed_is_address_of(e, seed, peer)) {
            return peer;
        }
    }
    return NULL;
}

void gb_attempt_tried(const gb_engine *e, gb_seed *seed)
{
    /* A join that fails during a partition must not end the address that will heal it. */
    bool is_first = seed->attempt == ATTEMPT_UNTRIED;
    const gb_peer *member = is_first ? find_member_at(e, seed) : NULL;
    if (member != NULL) {
        seed->slot = member->slot;
        gb_attempt_answered(e, seed);
    } else if (is_first && seed->was_reaped) {
        keep_attempt(e, seed, ATTEMPT_REAPED, ATTEMPT_PATIENCE_AFTER_REAPING);
    } else if (is_first || (seed->attempt == ATTEMPT_UNANSWERED && !e->join.is_joined)) {
        keep_attempt(e, seed, ATTEMPT_UNANSWERED, ATTEMPT_PATIENCE);
    }
}

void gb_attempt_answered(const gb_engine *e, gb_seed *seed)
{
    if (seed->attempt != ATTEMPT_NONE) {
        keep_attempt(e, seed, ATTEMPT_ANSWERED, ATTEMPT_PATIENCE);
    }
}

static bool is_attempt_for(const gb_engine *e, const gb_seed *seed, const gb_peer *peer)
{
    if (seed->attempt == ATTEMPT_ANSWERED) {
        return seed->slot == peer->slot;
    }
    return (seed->attempt == ATTEMPT_UNANSWERED || seed->attempt == ATTEMPT_REAPED) &&
           gb_seed_is_address_of(e, seed, peer);
}

void gb_attempts_note_removal(gb_engine *e, const gb_peer *peer)
{
    for (uint32_t i = 0; i < e->join.seed_count; i++) {
        gb_seed *seed = &e->join.seeds[i];
        if (!is_attempt_for(e, seed, peer)) {
            continue;
        }
        if (peer->is_forget_requested || peer->status == GB_STATUS_LEFT) {
            keep_attempt(e, seed, ATTEMPT_ENDING, ATTEMPT_PATIENCE_AT_END);
        } else {
            keep_attempt(e, seed, ATTEMPT_REAPED, ATTEMPT_PATIENCE_AFTER_REAPING);
        }
    }
}

/* Whether the member that answered has neither left nor moved. A dead one may only be cut off. */
static bool attempt_has_member(const gb_engine *e, const gb_seed *seed)
{
    const gb_peer *peer = seed->attempt == ATTEMPT_ANSWERED ? peer_at(e, seed->slot) : NULL;
    return peer != NULL && peer->status != GB_STATUS_LEFT &&
           (peer->generation == seed->met_generation || gb_seed_is_address_of(e, seed, peer));
}

bool gb_attempt_is_paused(const gb_engine *e, const gb_seed *seed)
{
    return seed->attempt == ATTEMPT_REAPED && e->now >= seed->expires_at &&
           e->now < seed->dial_at + ATTEMPT_RARE_DIAL_PAUSE;
}

/* How likely the address is to heal a partition. */
typedef enum attempt_worth { WORTH_NOTHING, WORTH_REAPED, WORTH_MEMBER } attempt_worth;

static attempt_worth worth_of(const gb_engine *e, const gb_seed *seed)
{
    if (attempt_has_member(e, seed)) {
        return WORTH_MEMBER;
    }
    return seed->attempt == ATTEMPT_REAPED ? WORTH_REAPED : WORTH_NOTHING;
}

gb_seed *gb_attempts_choose_evicted(const gb_engine *e)
{
    gb_seed *chosen = NULL;
    attempt_worth least = WORTH_NOTHING;
    uint32_t untried_count = 0;
    for (uint32_t i = 0; i < e->join.seed_count; i++) {
        gb_seed *seed = &e->join.seeds[i];
        if (seed->attempt == ATTEMPT_UNTRIED) {
            untried_count++;
        } else if (seed->attempt != ATTEMPT_NONE) {
            attempt_worth worth = worth_of(e, seed);
            if (chosen == NULL || worth < least) {
                chosen = seed;
                least = worth;
            }
        }
    }
    /* Otherwise one long list would evict all members, although its addresses only wait in line. */
    return least != WORTH_NOTHING && untried_count >= GB_SEED_DIALS_MAX ? NULL : chosen;
}

void gb_attempts_expire(gb_engine *e)
{
    /* A node that is alone or in a minority may have no other way to its cluster. */
    bool is_cut_off = e->rings.alive_count == 0 || e->members.former_size > 0;
    for (uint32_t i = e->join.seed_count; i > 0; i--) {
        gb_seed *seed = &e->join.seeds[i - 1];
        if (seed->attempt == ATTEMPT_NONE || seed->attempt == ATTEMPT_UNTRIED) {
            continue;
        }
        bool is_needed =
            seed->attempt != ATTEMPT_ENDING && (is_cut_off || attempt_has_member(e, seed));
        if (is_needed && seed->expires_at < e->now + ATTEMPT_PATIENCE) {
            seed->expires_at = e->now + ATTEMPT_PATIENCE;
        } else if (e->now >= seed->expires_at && seed->attempt != ATTEMPT_REAPED) {
            gb_seeds_remove(e, seed);
        }
    }
}
