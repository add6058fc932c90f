/* SPDX-License-Identifier: Apache-2.0 */
/* news.c: the sends and wake-ups that a bystander spends on each change of its cluster, beyond
 * those of an idle node. The engines run in virtual time, with the built-in detector.
 *
 *   news         prints the rows for scripts/costs
 *   news NODES   also prints frames by kind, bytes, and the time until all know of a change */
#include <goferbroke/detector.h>
#include <goferbroke/frame.h>

#include "platform/assert.h"
#include "unit/engine/world.h"

#include <stdio.h>
#include <stdlib.h>

#define NODES_DEFAULT 64u
#define NODES_MIN 30u
#define NODES_MAX 1000u
#define SINGLE_CHANGES 5u
#define FIRST_BYSTANDER 3u
#define WRITER 2u

/* The counters below COUNT_SENDS are frame types. */
enum { COUNT_SENDS = UINT8_MAX + 1, COUNT_WAKE_UPS, COUNT_BYTES, COUNTS };

static const char *const units[COUNTS] = {
    [GB_FRAME_HELLO] = "HELLO",   [GB_FRAME_HEARTBEAT] = "HEARTBEAT", [GB_FRAME_DELTAS] = "DELTAS",
    [GB_FRAME_SYN] = "SYN",       [GB_FRAME_PULL] = "PULL",           [GB_FRAME_PRUNE] = "PRUNE",
    [GB_FRAME_I_HAVE] = "I-HAVE", [GB_FRAME_GRAFT] = "GRAFT",         [GB_FRAME_PROBE] = "PROBE",
    [COUNT_SENDS] = "sends",      [COUNT_WAKE_UPS] = "wake-ups",      [COUNT_BYTES] = "bytes"};

typedef struct cluster {
    world *world;
    gb_detector *detectors[2 * NODES_MAX];
    uint32_t size;
    uint32_t started; /* nodes are never started twice */
    uint32_t running[2 * NODES_MAX];
    uint32_t running_count;
    bool is_detailed;
    double counts[COUNTS];
    double idle_rates[COUNTS]; /* for each microsecond */
} cluster;

/* The world reports failures to the test runner, which this program does not have. */
void gb_test_fail(gb_test *t, const char *file, int line, const char *format, ...)
{
    (void)t;
    (void)fprintf(stderr, "%s:%d: %s\n", file, line, format);
    abort();
}

void gb_test_expect_err(gb_test *t, const char *file, int line, const char *text, int actual,
                        int expected)
{
    if (actual != expected) {
        (void)fprintf(stderr, "%s: %s\n", text, gb_strerror((gb_err)actual));
        gb_test_fail(t, file, line, "unexpected result");
    }
}

static void run_detector(world_node *node, const gb_event *event, void *user)
{
    gb_detector *detector = ((cluster *)user)->detectors[node->index];
    gb_detector_handle(detector, event);
    for (gb_action action; gb_detector_action_next(detector, &action);) {
        gb_engine_act(node->engine, node->world->now, &action);
    }
}

static void count_send(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    (void)to;
    cluster *c = user;
    if (from < FIRST_BYSTANDER || from >= c->size / 2) {
        return;
    }
    c->counts[COUNT_SENDS]++;
    c->counts[COUNT_BYTES] += (double)bytes.len;
    for (size_t at = 0; at < bytes.len;) {
        const uint8_t *header = bytes.base + at;
        c->counts[header[3]]++;
        at += GB_FRAME_HEADER_SIZE + (size_t)(header[5] << 16 | header[6] << 8 | header[7]);
    }
}

static void count_wake_ups(cluster *c)
{
    for (uint32_t i = FIRST_BYSTANDER; i < c->size / 2; i++) {
        c->counts[COUNT_WAKE_UPS] += c->world->nodes[i].wake_ups;
        c->world->nodes[i].wake_ups = 0;
    }
}

static void clear_counts(cluster *c)
{
    count_wake_ups(c);
    for (size_t i = 0; i < COUNTS; i++) {
        c->counts[i] = 0;
    }
}

static void join(cluster *c)
{
    world *w = c->world;
    uint32_t index = c->started++;
    c->running[c->running_count++] = index;
    gb_detector_options options = {.size = sizeof options};
    GB_ASSERT(gb_detector_open(&options, &w->options.settings, w->allocator, &c->detectors[index],
                               NULL) == GB_OK);
    world_start(w, index, 0);
    /* A real node publishes facts about its host. */
    gb_slice text = gb_slice_from_str("system");
    GB_ASSERT(gb_engine_set(w->nodes[index].engine, w->now, GB_LANE_SYSTEM, text, text,
                            GB_VALUE_STRING, text, 0) == GB_OK);
    world_flush(w, index);
}

static void update(cluster *c)
{
    char value[32];
    (void)snprintf(value, sizeof value, "%llu", (unsigned long long)c->world->now);
    world_set(c->world, WRITER, "k", value);
}

static uint32_t take_latest(cluster *c)
{
    return c->running[--c->running_count];
}

static void leave(cluster *c)
{
    uint32_t index = take_latest(c);
    gb_engine_leave(c->world->nodes[index].engine, c->world->now);
    world_flush(c->world, index);
}

static void crash(cluster *c)
{
    world_kill(c->world, take_latest(c));
}

static void freeze(cluster *c)
{
    c->world->nodes[take_latest(c)].is_frozen = true;
}

static bool is_known(world *w, void *user)
{
    const cluster *c = user;
    for (uint32_t i = 0; i < c->running_count; i++) {
        gb_engine_stats stats;
        gb_engine_read_stats(w->nodes[c->running[i]].engine, &stats);
        if (stats.members_alive != c->running_count || stats.members_suspect > 0) {
            return false;
        }
    }
    return true;
}

static void measure(cluster *c, const char *name, void (*change)(cluster *c), uint32_t count,
                    uint64_t pause)
{
    world *w = c->world;
    clear_counts(c);
    gb_time_us begin = w->now;
    for (uint32_t i = 0; i < count; i++) {
        world_run(w, pause);
        change(c);
    }
    gb_time_us changed_at = w->now;
    GB_ASSERT(world_run_until(w, is_known, c, 60 * WORLD_S));
    if (c->is_detailed) {
        printf("news %s_known_ms %.0f\n", name, (double)(w->now - changed_at) / WORLD_MS);
    }
    world_run(w, 12 * WORLD_S);
    count_wake_ups(c);
    uint32_t shares = count * (c->size / 2 - FIRST_BYSTANDER);
    for (size_t i = 0; i < COUNTS; i++) {
        if (i == COUNT_SENDS || i == COUNT_WAKE_UPS || (c->is_detailed && units[i] != NULL)) {
            double idle = c->idle_rates[i] * (double)(w->now - begin);
            printf("news %s_%s %.2f\n", name, units[i], (c->counts[i] - idle) / shares);
        }
    }
}

static void form(cluster *c)
{
    while (c->started < c->size) {
        join(c);
        world_run(c->world, 21 * WORLD_MS);
    }
    world_run(c->world, 40 * WORLD_S);
    clear_counts(c);
    const uint64_t idle_time = 8 * WORLD_S;
    world_run(c->world, idle_time);
    count_wake_ups(c);
    for (size_t i = 0; i < COUNTS; i++) {
        c->idle_rates[i] = c->counts[i] / (double)idle_time;
    }
}

int main(int argc, char **argv)
{
    unsigned long size = argc > 1 ? strtoul(argv[1], NULL, 10) : NODES_DEFAULT;
    if (size < NODES_MIN || size > NODES_MAX) {
        (void)fprintf(stderr, "usage: news [NODES], with %u to %u nodes\n", NODES_MIN, NODES_MAX);
        return 64;
    }
    cluster c = {.size = (uint32_t)size, .is_detailed = argc > 1};
    uint32_t tenth = c.size / 10;
    gb_test test = {.allocator = gb_allocator_default()};
    gb_rng_init(&test.rng, 1);
    c.world = world_open(&test, &(world_options){.node_count = c.size + SINGLE_CHANGES + tenth,
                                                 .jitter_us = 100,
                                                 .has_detector = true,
                                                 .on_event = run_detector,
                                                 .on_send = count_send,
                                                 .on_event_user = &c});
    form(&c);
    measure(&c, "update", update, 40, 100 * WORLD_MS);
    measure(&c, "join", join, SINGLE_CHANGES, WORLD_S);
    measure(&c, "leave", leave, SINGLE_CHANGES, WORLD_S);
    measure(&c, "kill", crash, SINGLE_CHANGES, WORLD_S);
    measure(&c, "mass_join", join, tenth, 20 * WORLD_MS);
    measure(&c, "mass_kill", crash, tenth, 0);
    measure(&c, "mass_freeze", freeze, tenth, 0);
    world_close(c.world);
    for (uint32_t i = 0; i < c.started; i++) {
        gb_detector_close(c.detectors[i]);
    }
    return 0;
}
