/* SPDX-License-Identifier: Apache-2.0 */
/* Queries, user events, receipts and waiting for the first sync. */
#include "caller.h"

#include "engine/core/context.h"

#include <stdio.h>
#include <string.h>

static const gb_call query = {.kind = GB_CALL_QUERY};

static gb_call receipt(const char *key)
{
    return (gb_call){
        .kind = GB_CALL_RECEIPT, .group = gb_slice_from_str("g"), .key = gb_slice_from_str(key)};
}

static bool is_linked(const world *w, uint32_t index, uint32_t other)
{
    gb_member member = {0};
    (void)gb_engine_member(w->nodes[index].engine, gb_slice_from_str(w->nodes[other].name),
                           &member);
    return (member.flags & GB_MEMBER_IS_LINKED) != 0;
}

GB_TEST(queries, they_reach_every_member_once_along_the_rings)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 26}, 0, 0);
    for (int kind = GB_CALL_QUERY; kind <= GB_CALL_EVENT; kind++) {
        uint64_t frames = caller_frames(&c);
        uint64_t dials = c.world->nodes[3].engine->stats.dials;
        expect_ok(caller_call(&c, 3, (gb_call){.kind = (uint8_t)kind}));
        for (uint32_t i = 0; i < 26; i++) {
            expect_ok(c.codes[i]);
            expect_uint(c.runs[i], 1);
        }
        expect_uint(caller_frames(&c) - frames, 50);
        expect_uint(c.world->nodes[3].engine->stats.dials, dials);
    }
    world_close(c.world);
}

GB_TEST(queries, a_filter_selects_by_name_and_tag)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 6}, 0, 0);
    gb_tag tag = {gb_slice_from_str("role"), gb_slice_from_str("api")};
    for (uint32_t i = 2; i < 5; i++) {
        expect_ok(gb_engine_set_fact(c.world->nodes[i].engine, c.world->now,
                                     gb_slice_from_str(GB_GROUP_TAGS), tag.key,
                                     i == 4 ? gb_slice_from_str("db") : tag.value));
        world_flush(c.world, i);
    }
    world_kill(c.world, 5);
    world_run(c.world, 3 * WORLD_S);
    gb_call call = query;
    call.filter = (gb_member_filter){.tags = &tag, .tag_count = 1};
    expect_ok(caller_call(&c, 0, call));
    expect_uint(c.answer_count, 2);
    expect_uint(c.runs[2] + c.runs[3], 2);
    tag.value = gb_slice_from_str("nobody has it");
    expect_ok(caller_call(&c, 0, call));
    expect_uint(c.answer_count, 0);

    gb_slice names[] = {gb_slice_from_str("node-1"), gb_slice_from_str("node-5"),
                        gb_slice_from_str("node-9"), gb_slice_from_str("node-1")};
    call.filter = (gb_member_filter){.names = names, .name_count = 4};
    expect_err(caller_call(&c, 0, call), GB_EINCOMPLETE);
    expect_uint(c.answer_count, 3);
    expect_ok(c.codes[1]);
    expect_err(c.codes[5], GB_EDIED);
    expect_err(c.codes[9], GB_EUNKNOWN_NODE);
    world_close(c.world);
}

GB_TEST(queries, they_go_around_members_that_are_too_old)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 26}, 1, 2);
    gb_time_us begin = c.world->now;
    expect_ok(caller_call(&c, 0, query));
    expect_true(c.world->now < begin + WORLD_S);
    for (uint32_t i = 0; i < 26; i++) {
        expect_err(c.codes[i], i % 2 == 1 ? GB_ETOO_OLD : GB_OK);
    }
    world_close(c.world);
}

GB_TEST(queries, they_go_around_relays_that_die_or_freeze)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 26}, 0, 0);
    world *w = c.world;
    memset(c.is_slow, 1, sizeof c.is_slow);
    gb_call call = query;
    call.timeout_us = 60 * WORLD_S;
    uint32_t lost[3];
    for (uint32_t i = 1, count = 0; count < 3; i++) {
        lost[count] = i;
        count += is_linked(w, 0, i) ? 1 : 0;
    }
    w->nodes[lost[2]].is_frozen = true;
    caller_start(&c, 0, call);
    world_run(w, 10 * WORLD_MS);
    world_kill(w, lost[0]);
    world_kill(w, lost[1]);
    world_run(w, 30 * WORLD_S);
    for (uint32_t i = 0; i < 26; i++) {
        if (i != lost[0] && i != lost[1] && i != lost[2]) {
            expect_uint(c.runs[i], 1);
            caller_release(&c, i);
        }
    }
    expect_err(caller_wait(&c), GB_EINCOMPLETE);
    for (uint32_t i = 0; i < 26; i++) {
        expect_err(c.codes[i], i == lost[0] || i == lost[1] || i == lost[2] ? GB_EDIED : GB_OK);
    }
    world_close(w);
}

GB_TEST(queries, random_cuts_lose_no_answer_and_repeat_no_handler)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 24, .latency_us = 2 * WORLD_MS}, 0, 0);
    world *w = c.world;
    for (uint32_t round = 0; round < 8; round++) {
        gb_call call = query;
        call.payload = gb_slice_from_str("answer");
        caller_start(&c, (uint32_t)gb_rng_below(&w->rng, 24), call);
        for (uint32_t i = 0; i < 20; i++) {
            (void)world_cut_link(w, (uint32_t)gb_rng_below(&w->rng, 24),
                                 (uint32_t)gb_rng_below(&w->rng, 24));
            world_run(w, WORLD_MS);
        }
        expect_ok(caller_wait(&c));
        world_run(w, 2 * WORLD_S);
        for (uint32_t i = 0; i < 24; i++) {
            expect_uint(c.runs[i], 1);
        }
    }
    world_check(w);
    world_close(w);
}

GB_TEST(queries, a_slow_member_holds_back_no_other_answer_and_is_cancelled)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 24}, 0, 0);
    for (uint32_t i = 0; i < 24; i += 2) {
        c.is_slow[i] = true;
    }
    caller_start(&c, 0, query);
    world_run(c.world, 30 * WORLD_MS);
    expect_uint(c.answer_count, 12);
    gb_engine_cancel(c.world->nodes[0].engine, c.world->now, c.id);
    world_flush(c.world, 0);
    world_run(c.world, 10 * WORLD_MS);
    for (uint32_t i = 0; i < 24; i++) {
        expect_uint(c.cancels[i], c.is_slow[i] ? 1 : 0);
    }
    world_close(c.world);
}

GB_TEST(receipts, they_name_the_members_that_lack_the_value)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 6}, 5, 1);
    world *w = c.world;
    world_set(w, 0, "k", "1");
    expect_ok(caller_call(&c, 0, receipt("k")));
    expect_uint(c.answer_count, 5);
    expect_err(c.codes[5], GB_ETOO_OLD);

    w->nodes[4].is_frozen = true;
    world_set(w, 0, "k", "2");
    gb_call call = receipt("k");
    call.timeout_us = 200 * WORLD_MS;
    expect_err(caller_call(&c, 0, call), GB_EINCOMPLETE);
    expect_err(c.codes[4], GB_ETIMEDOUT);
    call.needed = 3;
    expect_ok(caller_call(&c, 0, call));
    call.needed = 4;
    expect_err(caller_call(&c, 0, call), GB_EINCOMPLETE);

    call.size = sizeof call;
    call.key = gb_slice_from_str("never written");
    expect_err(gb_engine_call(w->nodes[0].engine, w->now, 99, &call), GB_ENOTFOUND);
    world_close(w);
}

GB_TEST(receipts, they_wait_for_a_value_that_is_slower_than_the_call)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 4, .settings.is_push_disabled = true}, 0, 0);
    world *w = c.world;
    world_set(w, 0, "k", "1");
    gb_call call = receipt("k");
    call.timeout_us = 60 * WORLD_S;
    caller_start(&c, 0, call);
    world_set(w, 0, "k", "2");
    world_run(w, 2 * WORLD_MS);
    /* A gossip round may fall into this time. */
    expect_true(!c.is_done);
    for (uint32_t i = 1; i < 4; i++) {
        expect_true(c.codes[i] == GB_EAGAIN || world_has(w, i, 0, "k", "2"));
    }
    expect_ok(caller_wait(&c));
    for (uint32_t i = 1; i < 4; i++) {
        expect_true(world_has(w, i, 0, "k", "2"));
    }
    world_close(w);
}

GB_TEST(receipts, a_joiner_is_synced_when_it_holds_what_its_peers_held)
{
    for (int mode = GB_GOSSIP_PUSH; mode <= GB_GOSSIP_PAPER; mode++) {
        caller c;
        world_options options = {.node_count = 3, .byte_rate = 100000};
        options.settings.gossip_mode = (uint8_t)mode;
        options.settings.is_flow_disabled = true;
        caller_open(&c, t, options, 1, 2);
        world *w = c.world;
        world_kill(w, 2);
        char key[16];
        char value[1000] = {0};
        memset(value, 'v', sizeof value - 1);
        for (int i = 0; i < 300; i++) {
            (void)snprintf(key, sizeof key, "k%d", i);
            world_set(w, (uint32_t)i % 2, key, value);
        }
        expect_true(world_run_until(w, world_is_converged, NULL, 300 * WORLD_S));
        world_start(w, 2, 0);
        gb_call call = {.kind = GB_CALL_SYNC, .timeout_us = 100 * WORLD_MS};
        expect_err(caller_call(&c, 2, call), GB_ETIMEDOUT);
        call.timeout_us = 200 * WORLD_S;
        expect_ok(caller_call(&c, 2, call));
        for (int i = 0; i < 300; i++) {
            (void)snprintf(key, sizeof key, "k%d", i);
            expect_true(world_has(w, 2, (uint32_t)i % 2, key, value));
        }
        world_close(w);
    }
}

GB_TEST(receipts, a_lone_founder_is_synced_and_needs_no_acknowledgement)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 1}, 0, 0);
    expect_ok(caller_call(&c, 0, (gb_call){.kind = GB_CALL_SYNC}));
    world_set(c.world, 0, "k", "1");
    expect_ok(caller_call(&c, 0, receipt("k")));
    world_close(c.world);
}

GB_TEST(receipts, the_expiry_of_an_older_value_does_not_confirm_a_paced_write)
{
    caller c;
    world_options options = {.node_count = 2};
    options.settings.gossip_mode = GB_GOSSIP_PAPER; /* it always paces */
    caller_open(&c, t, options, 0, 0);
    world *w = c.world;
    expect_ok(gb_engine_set(w->nodes[0].engine, w->now, GB_LANE_USER, gb_slice_from_str("g"),
                            gb_slice_from_str("k"), GB_VALUE_STRING, gb_slice_from_str("old"),
                            500));
    char key[16];
    for (int i = 0; i < 20; i++) {
        (void)snprintf(key, sizeof key, "ahead%d", i);
        world_set(w, 0, key, "v");
    }
    world_set(w, 0, "k", "new");
    gb_call call = receipt("k");
    call.timeout_us = 200 * WORLD_S;
    expect_ok(caller_call(&c, 0, call));
    expect_true(world_has(w, 1, 0, "k", "new"));
    world_close(w);
}

static uint64_t far_between_0_and_2(uint32_t a, uint32_t b)
{
    return a + b == 2 ? 600 * WORLD_MS : 0;
}

GB_TEST(receipts, a_seed_that_is_still_catching_up_does_not_make_a_joiner_synced)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 3, .byte_rate = 100000}, 0, 0);
    world *w = c.world;
    w->options.distance_us = far_between_0_and_2;
    world_kill(w, 1);
    world_kill(w, 2);
    world_run(w, 5 * WORLD_S);
    static char value[4000];
    memset(value, 'v', sizeof value - 1);
    char key[16];
    for (int i = 0; i < 100; i++) {
        (void)snprintf(key, sizeof key, "ahead%d", i);
        world_set(w, 0, key, value);
    }
    world_set(w, 0, "k", value);
    world_start(w, 1, 0);
    for (int i = 0; i < 500 && world_live_members(w, 1) < 2; i++) {
        world_run(w, 10 * WORLD_MS);
    }
    expect_uint(world_live_members(w, 1), 2);
    expect_false(world_has(w, 1, 0, "k", value));
    uint32_t seed = 1;
    world_start_with(w, 2, "node-2", 5, &seed, 1);
    expect_ok(caller_call(&c, 2, (gb_call){.kind = GB_CALL_SYNC, .timeout_us = 60 * WORLD_S}));
    expect_true(world_has(w, 2, 0, "k", value));
    world_close(w);
}
