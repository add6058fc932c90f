/* SPDX-License-Identifier: Apache-2.0 */
/* attempts.c: see attempts.h. */
#include "engine/overlay/attempts.h"

#include "engine/core/base.h"
#include "engine/core/peer.h"
#include "engine/overlay/seeds.h"

/* A node at the address may be starting or restarting. */
#define ATTEMPT_PATIENCE (600 * ENGINE_S)
/* A dead member may be behind a partition that outlasts DeadMemberRetention. */
#define ATTEMPT_PATIENCE_AFTER_DEATH (86400 * ENGINE_S)
/* The member has gone for good, but a name or a load balancer may lead to another one. */
#define ATTEMPT_PATIENCE_AT_END (30 * ENGINE_S)

static void keep_attempt(const gb_engine *e, gb_seed *seed, gb_attempt state, uint64_t patience)
{
    seed->attempt = state;
    seed->expires_at = e->now + patience;
}

void gb_attempt_tried(const gb_engine *e, gb_seed *seed)
{
    if (seed->attempt == ATTEMPT_UNTRIED ||
        (seed->attempt == ATTEMPT_UNANSWERED && !e->join.is_joined)) {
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
    return seed->attempt == ATTEMPT_UNANSWERED && gb_seed_is_address_of(e, seed, peer);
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
            keep_attempt(e, seed, ATTEMPT_UNANSWERED, ATTEMPT_PATIENCE_AFTER_DEATH);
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
        } else if (e->now >= seed->expires_at) {
            gb_seeds_remove(e, seed);
        }
    }
}
