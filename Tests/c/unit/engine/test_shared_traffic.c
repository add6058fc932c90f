/* SPDX-License-Identifier: Apache-2.0 */
/* What the holders of shared values send over a slow link between two sites. */
#include "shared_world.h"

#define NODES 6u
#define KEYS 100u
#define VALUE_SIZE 8000u
#define TABLE_SIZE ((uint64_t)KEYS * VALUE_SIZE)

typedef enum site_tags { WITH_ZONES, WITHOUT_ZONES, SITE_TAGS_COUNT } site_tags;

static bool is_far(uint32_t index)
{
    return index >= NODES / 2;
}

static uint64_t site_distance(uint32_t a, uint32_t b)
{
    return is_far(a) != is_far(b) ? 10 * WORLD_MS : 0;
}

static start_options options_of(uint32_t index, site_tags tags)
{
    const char *zone = is_far(index) ? "far" : "near";
    return (start_options){.zone = tags == WITH_ZONES ? zone : NULL};
}

/* One copy of the table needs `seconds` to cross the link. */
static world *open_sites(gb_test *t, site_tags tags, uint32_t seconds)
{
    world *w = world_open(t, &(world_options){.node_count = NODES,
                                              .has_detector = true,
                                              .distance_us = site_distance,
                                              .bottleneck_rate = TABLE_SIZE / seconds});
    for (uint32_t i = 0; i < NODES; i++) {
        w->nodes[i].is_far = is_far(i);
        start(w, i, 0, options_of(i, tags));
        world_run(w, WORLD_S);
    }
    world_run(w, 20 * WORLD_S);
    w->bottleneck_bytes = 0;
    return w;
}

static const char *large_value(void)
{
    static char value[VALUE_SIZE + 1];
    memset(value, 'x', VALUE_SIZE);
    return value;
}

static void settle(world *w)
{
    gb_test *t = w->test;
    for (uint32_t i = 0; i < 2; i++) {
        world_run(w, 5 * WORLD_S);
        expect_true(world_run_until(w, world_is_converged, NULL, 900 * WORLD_S));
    }
    world_check(w);
}

static void import(world *w)
{
    gb_test *t = w->test;
    for (uint32_t i = 0; i < KEYS; i++) {
        expect_ok(try_set(w, 0, numbered(i), large_value(), 0, NULL));
    }
    settle(w);
}

/* Counts each copy and each withdrawal. */
static uint64_t published_count(world *w)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        count += gb_map_version(engine(w, i)->self, GB_LANE_SYSTEM);
    }
    return count;
}

/* The bytes that have crossed the link, in percent of the table. */
static uint64_t crossed_percent(world *w)
{
    return w->bottleneck_bytes * 100 / TABLE_SIZE;
}

static void judge_other_site(world *w, uint8_t action)
{
    for (uint32_t i = 0; i < NODES * NODES; i++) {
        if (is_far(i / NODES) != is_far(i % NODES)) {
            act_on(w, i / NODES, i % NODES, action);
        }
    }
}

static void cut(world *w)
{
    for (uint32_t i = 0; i < NODES; i++) {
        w->nodes[i].part = is_far(i);
    }
    judge_other_site(w, GB_ACT_SUSPECT);
    separate_parts(w);
}

static void heal(world *w)
{
    w->bottleneck_bytes = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        w->nodes[i].part = 0;
    }
    judge_other_site(w, GB_ACT_ALIVE);
    settle(w);
}

static void expect_held_from(world *w, uint32_t first_key)
{
    gb_test *t = w->test;
    for (uint32_t key = first_key; key < KEYS; key++) {
        expect_everywhere(w, numbered(key), large_value());
        expect_int(__builtin_popcount(publishers(w, numbered(key))), 2);
    }
}

GB_TEST(shared_traffic, an_import_crosses_once)
{
    world *w = open_sites(t, WITH_ZONES, 1);
    import(w);
    expect_true(crossed_percent(w) < 150);
    world_close(w);
}

GB_TEST(shared_traffic, a_slow_import_gets_no_further_holders)
{
    world *w = open_sites(t, WITH_ZONES, 45);
    import(w);
    expect_true(published_count(w) < KEYS * 5 / 2);
    world_close(w);
}

/* Each site writes during the cut. Returns crossed_percent from its end on. */
static uint64_t cost_of_cut(gb_test *t, site_tags tags, uint32_t seconds)
{
    world *w = open_sites(t, tags, 1);
    import(w);
    cut(w);
    world_run(w, seconds * WORLD_S);
    set(w, 0, numbered(0), "near");
    set(w, NODES - 1, numbered(1), "far");
    heal(w);
    uint64_t percent = crossed_percent(w);
    expect_everywhere(w, numbered(0), "near");
    expect_everywhere(w, numbered(1), "far");
    expect_held_from(w, 2);
    world_close(w);
    return percent;
}

GB_TEST(shared_traffic, a_cut_does_not_send_the_table_again)
{
    for (site_tags tags = 0; tags < SITE_TAGS_COUNT; tags++) {
        expect_true(cost_of_cut(t, tags, 15) < 10);
        expect_true(cost_of_cut(t, tags, 40) < 25);
    }
}

GB_TEST(shared_traffic, only_second_holders_wait_for_an_outage_to_end)
{
    const uint32_t near_nodes = (1u << NODES / 2) - 1;
    world *w = open_sites(t, WITHOUT_ZONES, 1);
    import(w);
    uint32_t before[KEYS];
    for (uint32_t i = 0; i < KEYS; i++) {
        before[i] = publishers(w, numbered(i));
    }
    cut(w);
    world_run(w, 15 * WORLD_S);
    for (uint32_t i = 0; i < KEYS; i++) {
        uint32_t now = publishers(w, numbered(i));
        expect_true((now & near_nodes) != 0 && (now & ~near_nodes) != 0);
        expect_true(now == before[i] || (before[i] & ~near_nodes) == 0 ||
                    (before[i] & near_nodes) == 0);
    }
    world_run(w, 17 * WORLD_S);
    for (uint32_t i = 0; i < KEYS; i++) {
        expect_int(__builtin_popcount(publishers(w, numbered(i))), 4);
    }
    world_close(w);
}

GB_TEST(shared_traffic, a_rolling_restart_does_not_send_the_table_again)
{
    world *w = open_sites(t, WITH_ZONES, 1);
    import(w);
    w->bottleneck_bytes = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        leave(w, i);
        world_run(w, WORLD_S);
        start(w, i, i ^ 1, options_of(i, WITH_ZONES));
        settle(w);
    }
    expect_true(crossed_percent(w) < 60);
    expect_held_from(w, 0);
    world_close(w);
}

static uint32_t count_with_one_holder(world *w)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        count += __builtin_popcount(publishers(w, numbered(i))) == 1 ? 1 : 0;
    }
    return count;
}

GB_TEST(shared_traffic, late_copies_put_off_a_second_holder_for_ten_minutes_at_most)
{
    world *w = open_cluster(t, 3, 3);
    set(w, 0, "first", "v");
    w->nodes[2].is_frozen = true; /* it lets its turns pass */
    gb_values_of(engine(w, 1))->table.slow_until = w->now + HOUR;
    set_many(w, 0, KEYS, 1);
    world_run(w, 590 * WORLD_S);
    expect_true(count_with_one_holder(w) > 0);
    world_run(w, 15 * WORLD_S);
    expect_uint(count_with_one_holder(w), 0);
    world_close(w);
}

GB_TEST(shared_traffic, a_further_failure_does_not_prolong_the_wait_for_an_outage)
{
    world *w = open_sites(t, WITH_ZONES, 1);
    import(w);
    cut(w);
    for (uint32_t i = NODES / 2; i < NODES; i++) {
        world_kill(w, i);
    }
    world_run(w, 8 * WORLD_S);
    world_kill(w, 2);
    act_on(w, 0, 2, GB_ACT_DEAD);
    act_on(w, 1, 2, GB_ACT_DEAD);
    world_run(w, 20 * WORLD_S);
    expect_true(count_with_one_holder(w) > 0);
    world_run(w, 4 * WORLD_S);
    expect_held_from(w, 0);
    world_close(w);
}
