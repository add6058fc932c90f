/* SPDX-License-Identifier: Apache-2.0 */
/* A paused process that continues while the members are learning of its replacement. */
#include "watcher.h"

#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/membership/members.h"
#include "engine/membership/probe.h"

GB_TEST(replaced, a_member_that_lacks_the_new_address_does_not_give_the_name_back)
{
    world *w = world_open(t, &(world_options){.node_count = 4, .has_detector = true});
    for (uint32_t i = 0; i < 3; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 2 * WORLD_S);
    /* The members hear of the new generation now, and get its record a few round trips later. */
    uint64_t generation = w->nodes[2].generation + 5000;
    for (uint32_t i = 0; i < 2; i++) {
        expect_not_null(
            peer_learn(w->nodes[i].engine, gb_slice_from_str("node-2"), generation, 0, false));
        world_flush(w, i);
    }
    world_run(w, 5 * WORLD_MS);
    world_start_with(w, 3, "node-2", generation, (const uint32_t[]){0}, 1);
    world_run(w, 10 * WORLD_S);
    expect_uint(w->nodes[2].events[GB_EVENT_GENERATION], 0);
    expect_uint(w->nodes[2].events[GB_EVENT_REPLACED], 1);
    expect_uint(w->nodes[3].events[GB_EVENT_REPLACED], 0);
    world_close(w);
}

GB_TEST(replaced, a_node_does_not_take_its_own_new_generation_for_a_replacement)
{
    world *w = world_open(t, &(world_options){.node_count = 2, .has_detector = true});
    world_start(w, 0, 0);
    world_start_with(w, 1, "node-1", 5000, (const uint32_t[]){0}, 1);
    world_run(w, 2 * WORLD_S);
    /* The node asked about a generation, and has overtaken it before the answer arrives. */
    gb_engine *e = w->nodes[1].engine;
    uint64_t overtaken = e->self->generation - 1;
    e->own.conflict_generation = overtaken;
    gb_link *link = peer_at(e, world_participant(w, 1, 0)->slot)->link;
    probe_ask(e, PROBE_SELF, link, engine_name(e), overtaken);
    world_flush(w, 1);
    world_run(w, 2 * WORLD_S);
    expect_uint(w->nodes[1].events[GB_EVENT_REPLACED], 0);
    expect_true(world_is_converged(w, NULL));
    world_close(w);
}

static bool holds_a_link(world *w, void *user)
{
    (void)user;
    GB_LIST_EACH(node, &w->nodes[1].engine->table.links)
    {
        if (link_of(node)->handshake.held != NULL) {
            return true;
        }
    }
    return false;
}

GB_TEST(replaced, a_dead_member_that_is_replaced_during_its_handshake_does_not_get_the_name_back)
{
    world *w = world_open(t, &(world_options){.node_count = 4, .has_detector = true});
    for (uint32_t i = 0; i < 3; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 2 * WORLD_S);
    w->nodes[2].is_frozen = true;
    for (uint32_t i = 0; i < 2; i++) {
        watcher_act(&w->nodes[i], GB_ACT_SUSPECT, w->nodes[2].name, 0);
        watcher_act(&w->nodes[i], GB_ACT_DEAD, w->nodes[2].name, 0);
        world_flush(w, i);
    }
    /* Node 1 gets the old process's HELLO before the news of the replacement. */
    w->nodes[2].is_frozen = false;
    expect_true(world_run_until(w, holds_a_link, NULL, WORLD_S));
    uint64_t generation = w->nodes[2].generation + 5000;
    for (uint32_t i = 0; i < 2; i++) {
        expect_not_null(
            peer_learn(w->nodes[i].engine, gb_slice_from_str("node-2"), generation, 0, false));
        world_flush(w, i);
    }
    world_start_with(w, 3, "node-2", generation, (const uint32_t[]){0}, 1);
    world_run(w, 10 * WORLD_S);
    expect_uint(w->nodes[2].events[GB_EVENT_GENERATION], 0);
    expect_uint(w->nodes[2].events[GB_EVENT_REPLACED], 1);
    expect_uint(w->nodes[3].events[GB_EVENT_REPLACED], 0);
    world_close(w);
}
