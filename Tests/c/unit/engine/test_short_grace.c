/* SPDX-License-Identifier: Apache-2.0 */
/* A node joins over a slow link. Its reset takes much longer than TombstoneGrace, and keys are
 * deleted all the time. */
#include "shared_world.h"

#include "engine/core/peer.h"
#include "engine/replication/send_queue.h"

#define GRACE (3 * WORLD_S)
#define RATE 50000u
#define VALUE_SIZE 1000u
#define KEY_COUNT 2000u
#define TABLE_SIZE ((uint64_t)KEY_COUNT * VALUE_SIZE)
#define COPY_TIME (TABLE_SIZE * WORLD_S / RATE)

enum { WRITER, RELAY, JOINER, NODE_COUNT };

static void set_key(world *w, gb_lane lane, uint64_t number, const char *value, uint32_t ttl_ms)
{
    gb_test *t = w->test;
    char key[32];
    (void)snprintf(key, sizeof key, "%llu", (unsigned long long)number);
    if (lane == GB_LANE_SYSTEM) {
        expect_ok(try_set(w, WRITER, key, value, ttl_ms, NULL));
    } else {
        expect_ok(gb_engine_set(engine(w, WRITER), w->now, lane, GROUP, TEXT(key), GB_VALUE_STRING,
                                TEXT(value), ttl_ms));
        world_flush(w, WRITER);
    }
}

/* Own keys expire. Shared keys are deleted, and leave the lane when their tombstones are purged. */
static void churn(world *w, gb_lane lane, uint64_t time_us)
{
    for (gb_time_us end = w->now + time_us; w->now < end;) {
        uint64_t number = w->now;
        set_key(w, lane, number, "session", lane == GB_LANE_USER ? 50 : 0);
        world_run(w, 50 * WORLD_MS);
        if (lane == GB_LANE_SYSTEM) {
            set_key(w, lane, number, NULL, 0);
        }
    }
}

static uint64_t floor_of(world *w, gb_lane lane)
{
    return gb_map_floor(engine(w, WRITER)->self, lane);
}

/* The joiner has just started. With a relay, it has no link to the writer. */
static world *open_join(gb_test *t, gb_lane lane, bool has_relay)
{
    world_options options = {
        .node_count = NODE_COUNT, .has_detector = true, .bottleneck_rate = RATE};
    options.settings.tombstone_grace_us = GRACE;
    options.settings.is_flow_disabled = true;
    world *w = world_open(t, &options);
    w->nodes[WRITER].lan = has_relay ? 1 : 0;
    w->nodes[JOINER].lan = has_relay ? 2 : 0;
    w->nodes[JOINER].is_far = true;
    uint32_t seed = has_relay ? RELAY : WRITER;
    start(w, seed, seed, (start_options){0});
    if (has_relay) {
        join(w, WRITER, seed, (start_options){0});
    }
    configure(w, WRITER, "Cluster.MaxSharedTombstones", "100");
    char value[VALUE_SIZE + 1] = {0};
    memset(value, 'x', VALUE_SIZE);
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        set_key(w, lane, i, value, 0);
    }
    for (gb_time_us end = w->now + 200 * WORLD_S; floor_of(w, lane) == 0;) {
        expect_true(w->now < end);
        churn(w, lane, WORLD_S);
    }
    start(w, JOINER, seed, (start_options){0});
    return w;
}

/* Closes the world. */
static void expect_sync(world *w, gb_lane lane, uint64_t bytes_max)
{
    gb_test *t = w->test;
    for (gb_time_us end = w->now + 3 * COPY_TIME; !engine(w, JOINER)->sync.is_synced;) {
        expect_true(w->now < end);
        churn(w, lane, WORLD_S);
    }
    uint64_t version = gb_map_version(engine(w, WRITER)->self, lane);
    churn(w, lane, 45 * WORLD_S);
    expect_true(w->nodes[JOINER].bytes_received < bytes_max);
    expect_true(floor_of(w, lane) > version);
    expect_true(gb_map_version(world_participant(w, JOINER, WRITER), lane) > version);
    world_check(w);
    world_close(w);
}

GB_TEST(short_grace, a_joiner_gets_own_values_once)
{
    expect_sync(open_join(t, GB_LANE_USER, false), GB_LANE_USER, TABLE_SIZE * 6 / 5);
}

GB_TEST(short_grace, a_joiner_gets_own_values_once_through_a_relay)
{
    expect_sync(open_join(t, GB_LANE_USER, true), GB_LANE_USER, TABLE_SIZE * 6 / 5);
}

GB_TEST(short_grace, a_joiner_gets_shared_values_once)
{
    expect_sync(open_join(t, GB_LANE_SYSTEM, false), GB_LANE_SYSTEM, TABLE_SIZE * 3 / 2);
}

/* The relay is a second holder, so the values come in two lanes. */
GB_TEST(short_grace, a_joiner_gets_shared_values_through_a_relay)
{
    expect_sync(open_join(t, GB_LANE_SYSTEM, true), GB_LANE_SYSTEM, TABLE_SIZE * 3);
}

GB_TEST(short_grace, a_joiner_with_two_sources_gets_own_values_once)
{
    world *w = open_join(t, GB_LANE_USER, false);
    start(w, RELAY, WRITER, (start_options){0});
    expect_sync(w, GB_LANE_USER, TABLE_SIZE * 6 / 5);
}

GB_TEST(short_grace, a_reset_continues_after_its_link_broke)
{
    world *w = open_join(t, GB_LANE_USER, false);
    churn(w, GB_LANE_USER, COPY_TIME / 4);
    w->nodes[JOINER].part = 1;
    expect_true(world_cut_link(w, WRITER, JOINER));
    churn(w, GB_LANE_USER, 2 * WORLD_S);
    w->nodes[JOINER].part = 0;
    expect_sync(w, GB_LANE_USER, TABLE_SIZE * 6 / 5);
}

/* The writer is faster than the link, so the reset makes progress but never ends. */
GB_TEST(short_grace, a_reset_that_never_ends_holds_the_floor_for_an_hour)
{
    world *w = open_join(t, GB_LANE_USER, false);
    world_run(w, WORLD_S);
    w->options.bottleneck_rate = 8000;
    uint64_t floor = floor_of(w, GB_LANE_USER);
    gb_time_us begin = w->now;
    char value[VALUE_SIZE + 1] = {0};
    memset(value, 'y', VALUE_SIZE);
    for (uint32_t key = 0; floor_of(w, GB_LANE_USER) == floor; key++) {
        expect_true(w->now < begin + HOUR + 10 * WORLD_S);
        set_key(w, GB_LANE_USER, key % KEY_COUNT, value, 0);
        world_run(w, 100 * WORLD_MS);
    }
    expect_true(w->now > begin + HOUR - 10 * WORLD_S);
    world_close(w);
}

static uint32_t tombstones_of_writer(world *w)
{
    uint32_t count = 0;
    for (const gb_record *r = gb_map_first(engine(w, WRITER)->self, GB_LANE_USER); r != NULL;
         r = r->newer) {
        count += r->type == GB_VALUE_TOMBSTONE ? 1 : 0;
    }
    return count;
}

/* The writer has no tombstones beyond those of the grace period, of `held_us`, and of a round. */
static void expect_purged(world *w, uint64_t held_us)
{
    gb_test *t = w->test;
    expect_true(tombstones_of_writer(w) <= (GRACE + held_us + 2 * WORLD_S) / (50 * WORLD_MS));
}

GB_TEST(short_grace, a_finished_transfer_holds_nothing)
{
    world *w = open_join(t, GB_LANE_USER, false);
    w->options.bottleneck_rate = 100 * TABLE_SIZE;
    for (uint32_t i = 0; i < 5; i++) {
        churn(w, GB_LANE_USER, 6 * WORLD_S);
        expect_true(engine(w, JOINER)->sync.is_synced);
        expect_purged(w, 0);
        leave(w, JOINER);
        start(w, JOINER, WRITER, (start_options){0});
    }
    world_close(w);
}

GB_TEST(short_grace, a_receiver_that_has_left_holds_nothing)
{
    world *w = open_join(t, GB_LANE_USER, false);
    churn(w, GB_LANE_USER, COPY_TIME / 4);
    leave(w, JOINER);
    churn(w, GB_LANE_USER, 2 * WORLD_S);
    expect_purged(w, 0);
    world_close(w);
}

/* The writer has handed over the last chunk, but the network loses it. */
GB_TEST(short_grace, a_reset_continues_after_its_last_chunk_was_lost)
{
    world *w = open_join(t, GB_LANE_USER, false);
    churn(w, GB_LANE_USER, COPY_TIME / 2);
    uint32_t slot = world_participant(w, WRITER, JOINER)->slot;
    while (!feed_is_empty(peer_at(engine(w, WRITER), slot)->link)) {
        churn(w, GB_LANE_USER, 1);
    }
    w->nodes[JOINER].part = 1;
    expect_true(world_cut_link(w, WRITER, JOINER));
    churn(w, GB_LANE_USER, 2 * GRACE);
    w->nodes[JOINER].part = 0;
    meet(w, JOINER, WRITER);
    expect_sync(w, GB_LANE_USER, TABLE_SIZE * 6 / 5);
}

/* Two nodes take turns to join, so that a reset is always under way. None may start again. */
GB_TEST(short_grace, overlapping_transfers_do_not_add_up)
{
    world *w = open_join(t, GB_LANE_USER, false);
    w->options.bottleneck_rate = UINT64_C(4) * RATE;
    churn(w, GB_LANE_USER, COPY_TIME / 8);
    w->nodes[RELAY].is_far = true;
    w->nodes[RELAY].lan = 1;
    w->nodes[JOINER].lan = 2; /* otherwise the newer one would finish from the older one */
    for (uint32_t turn = 0; turn < 8; turn++) {
        uint32_t older = turn % 2 == 0 ? JOINER : RELAY;
        uint32_t newer = turn % 2 == 0 ? RELAY : JOINER;
        w->nodes[newer].bytes_received = 0;
        start(w, newer, WRITER, (start_options){0});
        while (!engine(w, older)->sync.is_synced) {
            churn(w, GB_LANE_USER, WORLD_S / 4);
            expect_purged(w, COPY_TIME * 3 / 4);
        }
        expect_true(!engine(w, newer)->sync.is_synced);
        expect_true(w->nodes[older].bytes_received < TABLE_SIZE * 6 / 5);
        leave(w, older);
    }
    world_check(w);
    world_close(w);
}
