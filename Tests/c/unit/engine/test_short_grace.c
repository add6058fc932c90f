/* SPDX-License-Identifier: Apache-2.0 */
/* A node joins over a slow link. Its reset takes much longer than TombstoneGrace, and keys are
 * deleted all the time. */
#include "shared_world.h"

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
