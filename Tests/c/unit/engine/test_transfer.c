/* SPDX-License-Identifier: Apache-2.0 */
/* Large lanes on their way to somebody who has nothing, while time passes and things change. */
#include "foe.h"

#include "codec/transfers.h"
#include "engine/core/link_table.h"
#include "engine/core/transfer.h"

#include <stdio.h>
#include <string.h>

#define VALUE_SIZE 50000u

/* Keys of 50 kB each. */
static void fill(world *w, uint32_t owner, uint32_t count)
{
    char value[VALUE_SIZE + 1];
    memset(value, 'x', VALUE_SIZE);
    value[VALUE_SIZE] = '\0';
    for (uint32_t i = 0; i < count; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "k%u", i);
        world_set(w, owner, key, value);
        world_run(w, WORLD_MS);
    }
}

static void set_and_delete(world *w, uint32_t owner, const char *key)
{
    gb_test *t = w->test;
    world_set(w, owner, key, "x");
    expect_ok(gb_engine_delete(w->nodes[owner].engine, w->now, GB_LANE_USER, gb_slice_from_str("g"),
                               gb_slice_from_str(key)));
    world_flush(w, owner);
}

typedef struct wanted {
    uint32_t node, owner;
    uint64_t version;
} wanted;

static bool is_there(world *w, void *user)
{
    const wanted *it = user;
    const gb_participant *p = world_participant(w, it->node, it->owner);
    return p != NULL && gb_map_version(p, GB_LANE_USER) >= it->version;
}

/* Its purge floor makes it a reset, which its receiver does not serve before it is whole. */
GB_TEST(transfer, heartbeats_do_not_begin_a_long_reset_anew)
{
    world_options options = {.node_count = 2, .byte_rate = 12500000, .latency_us = 1000};
    options.settings.tombstone_grace_us = WORLD_S;
    world *w = world_open(t, &options);
    world_start(w, 0, 0);
    set_and_delete(w, 0, "gone");
    fill(w, 0, 1200);
    world_run(w, 5 * WORLD_S);
    world_start(w, 1, 0);
    wanted all = {.node = 1, .owner = 0, .version = 1200};
    expect_true(world_run_until(w, is_there, &all, 10 * WORLD_S));
    expect_true(w->nodes[1].bytes_received < UINT64_C(1200) * VALUE_SIZE * 11 / 10);
    world_close(w);
}

/* What it had before it states in each digest until the reset is whole. */
GB_TEST(transfer, who_comes_back_after_the_grace_gets_a_large_lane_anew)
{
    for (uint32_t owner = 0; owner < 2; owner++) { /* the lesser name sends the heartbeats */
        uint32_t other = 1 - owner;
        world_options options = {.node_count = 2, .byte_rate = 12500000, .latency_us = 1000};
        options.settings.tombstone_grace_us = WORLD_S;
        world *w = world_open(t, &options);
        world_start(w, owner, 0);
        world_start_with(w, other, other == 0 ? "node-0" : "node-1", 0, &owner, 1);
        fill(w, owner, 20);
        world_run(w, 5 * WORLD_S);
        w->nodes[other].part = 1;
        world_run(w, 30 * WORLD_S);
        set_and_delete(w, owner, "gone");
        fill(w, owner, 1200);
        world_run(w, 10 * WORLD_S);
        uint64_t before = w->nodes[other].bytes_received;
        w->nodes[other].part = 0;
        wanted all = {.node = other, .owner = owner, .version = 1222};
        expect_true(world_run_until(w, is_there, &all, 30 * WORLD_S));
        expect_true(w->nodes[other].bytes_received - before < UINT64_C(1200) * VALUE_SIZE * 3 / 2);
        world_close(w);
    }
}

GB_TEST(transfer, a_reset_ends_although_keys_expire_all_the_time)
{
    world_options options = {.node_count = 2, .byte_rate = 4000000, .latency_us = 1000};
    options.settings.tombstone_grace_us = 60 * WORLD_S;
    world *w = world_open(t, &options);
    uint32_t seed = 0;
    world_start(w, 0, 0);
    fill(w, 0, 600);
    wanted all = {.node = 1, .owner = 0, .version = 600};
    bool has_all = false;
    for (uint32_t i = 0; i < 2800 && !has_all; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "session%u", i);
        expect_ok(gb_engine_set(w->nodes[0].engine, w->now, GB_LANE_USER, gb_slice_from_str("g"),
                                gb_slice_from_str(key), GB_VALUE_STRING, gb_slice_from_str("v"),
                                1000));
        world_flush(w, 0);
        world_run(w, WORLD_S / 10);
        if (i == 1800) {
            world_start_with(w, 1, "a", 1, &seed, 1);
        }
        has_all = i > 1800 && is_there(w, &all);
    }
    expect_true(has_all);
    expect_true(w->nodes[1].bytes_received < UINT64_C(600) * VALUE_SIZE * 11 / 10);
    world_close(w);
}

/* Who reads nothing keeps no deletion for ever. */
GB_TEST(transfer, a_receiver_that_stands_still_does_not_stop_purging)
{
    world_options options = {.node_count = 2, .byte_rate = 4000000, .latency_us = 1000};
    options.settings.tombstone_grace_us = 5 * WORLD_S;
    options.settings.link_timeout_us = 600 * WORLD_S;
    world *w = world_open(t, &options);
    world_start(w, 0, 0);
    set_and_delete(w, 0, "gone");
    fill(w, 0, 600);
    world_run(w, 10 * WORLD_S);
    set_and_delete(w, 0, "later");
    uint64_t deleted = gb_map_version(world_participant(w, 0, 0), GB_LANE_USER);
    world_run(w, 3 * WORLD_S);
    world_start(w, 1, 0);
    world_run(w, WORLD_S);
    w->nodes[1].is_frozen = true;
    world_run(w, 3 * WORLD_S);
    expect_true(gb_map_floor(world_participant(w, 0, 0), GB_LANE_USER) < deleted);
    world_run(w, 29 * WORLD_S);
    expect_uint(gb_map_floor(world_participant(w, 0, 0), GB_LANE_USER), deleted);
    world_close(w);
}

/* One small key changes four times a second while somebody joins twenty-four. */
GB_TEST(transfer, a_joiner_is_told_once_of_a_large_lane_that_changes)
{
    world_options options = {.node_count = 25, .byte_rate = 20000000, .latency_us = 1000};
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < 24; i++) {
        world_start(w, i, 0);
        world_run(w, 100 * WORLD_MS);
    }
    world_run(w, 5 * WORLD_S);
    fill(w, 1, 400);
    world_run(w, 60 * WORLD_S);
    world_start(w, 24, 0);
    for (uint32_t i = 0; i < 80; i++) {
        world_set(w, 1, "busy", i % 2 == 0 ? "a" : "b");
        world_run(w, WORLD_S / 4);
    }
    expect_true(world_has(w, 24, 1, "busy", "b"));
    expect_true(w->nodes[24].bytes_received < UINT64_C(400) * VALUE_SIZE * 5 / 4);
    world_close(w);
}

/* Heartbeats wait behind what was handed out. */
GB_TEST(transfer, on_a_slow_link_little_is_under_way_at_a_time)
{
    world_options options = {.node_count = 2, .byte_rate = 100000, .latency_us = 1000};
    world *w = world_open(t, &options);
    world_start(w, 0, 0);
    for (uint32_t i = 0; i < 5000; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "k%u", i);
        char value[1001];
        memset(value, 'x', sizeof value - 1);
        value[sizeof value - 1] = '\0';
        world_set(w, 0, key, value);
    }
    world_start(w, 1, 0);
    for (uint32_t i = 0; i < 100; i++) {
        world_run(w, WORLD_S / 10);
        gb_engine_stats stats;
        gb_engine_read_stats(w->nodes[0].engine, &stats);
        expect_true(stats.queued_bytes <= 3 * ENGINE_WINDOW_MIN);
    }
    expect_true(w->nodes[1].bytes_received > 900000); /* and the link is never idle */
    world_close(w);
}

/* Another lane of its owner changes between the I-HAVE and the GRAFT that it calls for. */
GB_TEST(transfer, what_an_i_have_told_is_asked_for_whatever_changes_meanwhile)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "y", 1);
    uint64_t other = f.link;
    define(&f, 0, "owner", 1);
    tell_node_record(&f, 0, &(gb_node_record){.instance = 7});
    tell_delta(&f, 0, GB_LANE_USER, 0, 1, "g", gb_slice_from_str("k"), gb_slice_from_str("1"));
    say(&f);
    greet(&f, "x", 1);
    define(&f, 0, "owner", 1);
    gb_heartbeat agreement = {.map_hash = gb_map_hash(gb_engine_map(f.engine))};
    expect_ok(gb_heartbeat_encode(&f.out, GB_FRAME_HEARTBEAT, 5, &agreement));
    say(&f);
    gb_lane_entry news = {.index = 0, .lane = GB_LANE_USER, .version = 2};
    expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_I_HAVE, &news, 1));
    say(&f);
    wait(&f, 5 * WORLD_MS);
    tell_delta(&f, 0, GB_LANE_CONFIG, 0, 1, "g", gb_slice_from_str("c"), gb_slice_from_str("1"));
    gb_engine_received(f.engine, f.now, other, gb_slice_make(f.out.base, f.out.len));
    gb_out_clear(&f.out);
    wait(&f, 100 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_GRAFT], 1);
    foe_close(&f);
}

/* The direct path is the slowest there is. */
static uint64_t far_from_its_owner(uint32_t a, uint32_t b)
{
    return (a == 1 && b == 2) || (a == 2 && b == 1) ? 300 * WORLD_MS : 50 * WORLD_MS;
}

GB_TEST(transfer, a_relay_that_is_nearer_than_the_owner_is_kept)
{
    world_options options = {.node_count = 6, .distance_us = far_from_its_owner};
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < 6; i++) {
        world_start(w, i, 0);
        world_run(w, 500 * WORLD_MS);
    }
    world_run(w, 60 * WORLD_S);
    gb_time_us taken = 0;
    for (uint32_t i = 0; i < 20; i++) {
        char value[16];
        (void)snprintf(value, sizeof value, "%u", i);
        gb_time_us begin = w->now;
        world_set(w, 1, "k", value);
        while (!world_has(w, 2, 1, "k", value)) {
            world_run(w, WORLD_MS);
        }
        taken = w->now - begin;
        world_run(w, 2 * WORLD_S);
    }
    expect_true(taken < 120 * WORLD_MS);
    world_close(w);
}

/* ---- Resets that nobody asked for --------------------------------------------------------------
 */

/* One piece of the user lane of index 1, whose sender has it up to version 14. */
static void tell_piece(foe *f, uint64_t from, uint64_t to, uint64_t floor, uint8_t flags)
{
    gb_test *t = f->t;
    gb_deltas_writer w;
    gb_delta delta = {.version = to,
                      .type = GB_VALUE_BYTES,
                      .group = gb_slice_from_str("g"),
                      .key = gb_slice_from_str("k")};
    gb_deltas_begin(&w, &f->out, 1, GB_LANE_USER, from, floor, GB_CHUNK_SIZE);
    expect_true(gb_deltas_try_add(&w, &delta));
    expect_ok(gb_deltas_end(&w, to, 14, flags));
    say(f);
}

/* The victim is told of version 15, and asks for it. */
static void expect_asks_for_news(foe *f)
{
    gb_test *t = f->t;
    uint32_t before = f->frames[GB_FRAME_GRAFT];
    gb_lane_entry news = {.index = 1, .lane = GB_LANE_USER, .version = 15};
    expect_ok(gb_lane_list_encode(&f->out, GB_FRAME_I_HAVE, &news, 1));
    say(f);
    wait(f, 50 * WORLD_MS);
    expect_uint(f->frames[GB_FRAME_GRAFT], before + 1);
}

GB_TEST(transfer, a_reset_that_brings_nothing_and_never_ends_keeps_no_news_away)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    define(&f, 1, "owner", 1);
    tell_piece(&f, 0, 14, 0, 0);
    tell_piece(&f, 0, 10, 12, GB_DELTAS_RESET);
    expect_asks_for_news(&f);
    foe_close(&f);
}

GB_TEST(transfer, a_reset_that_others_overtook_keeps_no_news_away)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    define(&f, 1, "owner", 1);
    tell_piece(&f, 0, 7, 0, 0);
    tell_piece(&f, 0, 10, 12, GB_DELTAS_RESET);
    tell_piece(&f, 7, 14, 7, 0);
    expect_asks_for_news(&f);
    foe_close(&f);
}

GB_TEST(transfer, a_refused_lane_is_not_requested_for_a_minute)
{
    gb_engine_options options = {.settings = {.link_timeout_us = 600 * WORLD_S}};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "relay", 1);
    define(&f, 1, "relay", 1);
    tell_node_record(&f, 1, &(gb_node_record){.instance = 77});
    for (uint32_t i = 0; i <= GB_CONFIG_KEYS_MAX; i++) {
        tell_delta(&f, 1, GB_LANE_CONFIG, i, i + 1, "g", gb_slice_make((uint8_t *)&i, sizeof i),
                   (gb_slice){NULL, 0});
    }
    say(&f);
    expect_uint(f.events[GB_EVENT_LIMIT], 1);
    const gb_lane_entry news = {.index = 1, .lane = GB_LANE_CONFIG, .version = UINT32_MAX};
    for (uint32_t grafts = 0; grafts <= 1; grafts++) {
        wait(&f, 40 * WORLD_S);
        expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_I_HAVE, &news, 1));
        say(&f);
        wait(&f, 50 * WORLD_MS);
        expect_uint(f.frames[GB_FRAME_GRAFT], grafts);
    }
    foe_close(&f);
}

GB_TEST(transfer, a_sender_that_has_more_is_not_asked_again)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "relay", 1);
    define(&f, 1, "owner", 1);
    tell_piece(&f, 0, 7, 0, 0);
    uint64_t sender = f.link;
    greet(&f, "other", 1);
    define(&f, 1, "owner", 1);
    const gb_lane_entry news = {.index = 1, .lane = GB_LANE_USER, .version = 14};
    expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_I_HAVE, &news, 1));
    say(&f);
    /* The GRAFT for that I-HAVE now needs another link. */
    link_doom(link_find(f.engine, f.link), GB_CLOSE_BY_US);
    f.link = sender;
    wait(&f, 900 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_GRAFT], 0);
    wait(&f, 200 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_GRAFT], 1);
    foe_close(&f);
}

static void expect_state(foe *f, gb_transfer_state state, bool is_in_transfer)
{
    gb_test *t = f->t;
    const gb_engine *e = f->engine;
    const gb_peer *owner = peer_at(e, gb_map_find(e->map, gb_slice_from_str("owner"))->slot);
    expect_uint(gb_transfer_state_of(e, owner, GB_LANE_USER), state);
    expect_true(gb_lane_is_in_transfer(e, owner, GB_LANE_USER) == is_in_transfer);
}

GB_TEST(transfer, its_states_follow_the_frames)
{
    foe f;
    foe_open(t, &f, NULL);
    accept_link(&f);
    gb_hello hello = hello_of("relay", 1);
    hello.features |= GB_FEATURE_PAUSE;
    expect_ok(gb_hello_encode(&f.out, GB_FRAME_HELLO, 0, &hello));
    define(&f, 1, "owner", 1);
    tell_piece(&f, 0, 2, 0, 0);
    expect_state(&f, TRANSFER_RECEIVING, true);
    const gb_lane_entry offer = {.index = 1, .lane = GB_LANE_USER, .version = 14};
    expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_I_HAVE, &offer, 1));
    say(&f);
    expect_state(&f, TRANSFER_AWAITING, true);
    tell_piece(&f, 0, 4, 12, GB_DELTAS_RESET);
    expect_state(&f, TRANSFER_RESETTING, true);
    const gb_lane_entry paused = gb_paused_entry(1, GB_LANE_USER, 14, 0);
    expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_PAUSED, &paused, 1));
    say(&f);
    expect_state(&f, TRANSFER_PULLING, true);
    wait(&f, 1100 * WORLD_MS); /* the pull stalls */
    expect_state(&f, TRANSFER_AWAITING, true);
    tell_piece(&f, 4, 14, 12, 0);
    expect_state(&f, TRANSFER_IDLE, false);
    foe_close(&f);
}
