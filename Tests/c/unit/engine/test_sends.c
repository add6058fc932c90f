/* SPDX-License-Identifier: Apache-2.0 */
/* The sends that an update costs each receiver while all members write, and the repairs by I-HAVEs
 * that share a send.
 *
 * `GB_SENDS_PRINT=1 test_engine sends.no_size --seed 1` prints the counts. */
#include "world.h"

#include <stdio.h>
#include <stdlib.h>

#define SIZE_FIRST 3u
/* Sanitizers do not change the counts, so a few sizes are enough with them. */
#if defined(__SANITIZE_ADDRESS__)
#define SIZE_LAST 6u
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define SIZE_LAST 6u
#endif
#endif
#ifndef SIZE_LAST
#define SIZE_LAST 40u
#endif

#define MESH_MAX 16u
#define MESH_KEPT_MAX 20u
/* After a change of members, links are quiet within this time. */
#define QUIET_TIME (8 * WORLD_S)
/* Links that the rings do not need are closed within this time. */
#define RELINK_TIME (40 * WORLD_S)
#define WARM_SECONDS 2u
/* Whole heartbeat intervals, so that their phase does not matter. */
#define COUNTED_SECONDS 4u

typedef struct traffic {
    uint64_t sends;
    uint64_t bytes;
} traffic;

typedef struct cluster {
    world *world;
    uint32_t size; /* the running members have the first indexes */
    traffic sent;
} cluster;

/* For each update and receiver. */
typedef struct cost {
    double sends;
    double bytes;
} cost;

static void count_send(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    (void)from;
    (void)to;
    traffic *sent = user;
    sent->sends++;
    sent->bytes += bytes.len;
}

/* The link between these members takes 3 s longer while `is_silent`. */
#define ORIGIN 0u
#define VICTIM 1u
static bool is_silent;

static uint64_t silence_us(uint32_t a, uint32_t b)
{
    bool is_that_link = (a == ORIGIN && b == VICTIM) || (a == VICTIM && b == ORIGIN);
    return is_silent && is_that_link ? 3 * WORLD_S : 0;
}

static void cluster_open(gb_test *t, cluster *c, uint64_t jitter_us)
{
    world_options options = {.node_count = 40,
                             .has_detector = true,
                             .jitter_us = jitter_us,
                             .distance_us = silence_us,
                             .on_send = count_send,
                             .on_event_user = &c->sent};
    is_silent = false;
    *c = (cluster){0};
    c->world = world_open(t, &options);
}

static void resize(cluster *c, uint32_t size, uint64_t wait)
{
    world *w = c->world;
    gb_test *t = w->test;
    while (c->size < size) {
        world_start(w, c->size, 0);
        c->size++;
        world_run(w, 2 * WORLD_MS);
    }
    while (c->size > size) {
        c->size--;
        gb_engine_leave(w->nodes[c->size].engine, w->now);
        world_flush(w, c->size);
        world_run(w, WORLD_S);
        world_kill(w, c->size);
    }
    world_run(w, wait);
    expect_uint(world_live_members(w, 0), size);
}

typedef struct update {
    uint32_t writer;
    char value[24];
} update;

static update write_once(cluster *c, uint32_t writer)
{
    update u = {.writer = writer};
    (void)snprintf(u.value, sizeof u.value, "%" PRIu64, c->world->now);
    world_set(c->world, writer, "load", u.value);
    return u;
}

/* Each member writes `rate` times a second, and they take turns. */
static void write_in_turn(cluster *c, uint32_t rate, uint32_t seconds)
{
    for (uint32_t i = 0; i < seconds * rate * c->size; i++) {
        (void)write_once(c, i % c->size);
        world_run(c->world, WORLD_S / rate / c->size);
    }
}

static cost measure(cluster *c, uint32_t rate)
{
    gb_test *t = c->world->test;
    write_in_turn(c, rate, WARM_SECONDS);
    c->sent = (traffic){0};
    write_in_turn(c, rate, COUNTED_SECONDS);
    double due = COUNTED_SECONDS * rate * c->size * (c->size - 1);
    cost each = {.sends = (double)c->sent.sends / due, .bytes = (double)c->sent.bytes / due};
    world_run(c->world, 200 * WORLD_MS);
    expect_true(world_is_converged(c->world, NULL));
    return each;
}

/* ---- Costs ----------------------------------------------------------------------------------- */

/* With fewer than 5 members, few receivers share a writer's heartbeats and confirmations. */
static double sends_allowed(uint32_t size)
{
    return size < 5 ? 2.25 : 2;
}

static void expect_few_sends(cluster *c, const char *history)
{
    gb_test *t = c->world->test;
    double sends = measure(c, 1).sends;
    if (getenv("GB_SENDS_PRINT") != NULL || sends > sends_allowed(c->size)) {
        printf("%s to %u members: %.2f sends\n", history, c->size, sends);
    }
    expect_true(sends <= sends_allowed(c->size));
}

/* A mesh is kept up to 20 members and rings down to 17, so both directions are needed. */
static void grow_and_shrink(gb_test *t, uint64_t jitter_us)
{
    cluster c;
    cluster_open(t, &c, jitter_us);
    for (uint32_t size = SIZE_FIRST; size <= SIZE_LAST; size++) {
        resize(&c, size, RELINK_TIME);
        expect_few_sends(&c, "grown");
    }
    for (uint32_t size = SIZE_LAST - 1; size >= SIZE_FIRST; size--) {
        resize(&c, size, QUIET_TIME);
        expect_few_sends(&c, "shrunk");
    }
    world_close(c.world);
}

GB_TEST(sends, no_size_is_costly_with_even_delays)
{
    grow_and_shrink(t, 100);
}

GB_TEST(sends, no_size_is_costly_with_uneven_delays)
{
    grow_and_shrink(t, 15 * WORLD_MS);
}

GB_TEST(sends, the_links_of_a_former_mesh_are_quiet_until_they_close)
{
    cluster c;
    cluster_open(t, &c, 100);
    resize(&c, MESH_KEPT_MAX, RELINK_TIME);
    write_in_turn(&c, 1, WARM_SECONDS);
    resize(&c, MESH_KEPT_MAX + 1, 100 * WORLD_MS);
    write_in_turn(&c, 1, QUIET_TIME / WORLD_S);
    expect_true(measure(&c, 1).sends <= 2.25); /* these links still carry heartbeats */
    write_in_turn(&c, 1, RELINK_TIME / WORLD_S);
    expect_few_sends(&c, "grown while writing");
    world_close(c.world);
}

GB_TEST(sends, a_busy_link_does_not_announce_in_every_send)
{
    cluster c;
    cluster_open(t, &c, 100);
    resize(&c, MESH_MAX, QUIET_TIME);
    double rare = measure(&c, 1).bytes;
    double frequent = measure(&c, 10).bytes;
    expect_true(frequent <= rare - 15);
    world_close(c.world);
}

/* ---- Repairs --------------------------------------------------------------------------------- */

static bool has_spread(world *w, void *user)
{
    const update *u = user;
    for (uint32_t i = 0; i < w->options.node_count; i++) {
        const world_node *node = &w->nodes[i];
        if (node->engine != NULL && !node->is_frozen &&
            !world_has(w, i, u->writer, "load", u->value)) {
            return false;
        }
    }
    return true;
}

static bool spreads_within(cluster *c, uint32_t writer, uint64_t bound)
{
    update u = write_once(c, writer);
    return world_run_until(c->world, has_spread, &u, bound);
}

GB_TEST(sends, another_write_reveals_what_a_silent_link_of_a_mesh_has_lost)
{
    cluster c;
    cluster_open(t, &c, 100);
    resize(&c, MESH_MAX, QUIET_TIME);
    is_silent = true;
    update lost = write_once(&c, ORIGIN);
    world_run(c.world, WORLD_MS);
    expect_false(has_spread(c.world, &lost));
    (void)write_once(&c, 7);
    expect_true(world_run_until(c.world, has_spread, &lost, 15 * WORLD_MS));
    world_close(c.world);
}

GB_TEST(sends, a_heartbeat_reveals_what_a_silent_link_of_a_mesh_has_lost)
{
    for (uint32_t size = SIZE_FIRST; size <= MESH_KEPT_MAX; size += 4) {
        cluster c;
        cluster_open(t, &c, 100);
        resize(&c, size, 3 * QUIET_TIME + gb_rng_below(&t->rng, 2000) * WORLD_MS);
        expect_true(spreads_within(&c, ORIGIN, WORLD_MS));
        world_run(c.world, QUIET_TIME);
        is_silent = true;
        expect_true(spreads_within(&c, ORIGIN, 2100 * WORLD_MS));
        world_close(c.world);
    }
}

/* The third member has just announced an update, so its link to the victim is in its pause. */
GB_TEST(sends, a_heartbeat_announces_even_shortly_after_another_send)
{
    for (uint32_t phase = 0; phase < 8; phase++) {
        cluster c;
        cluster_open(t, &c, 100);
        resize(&c, 3, QUIET_TIME + 250 * WORLD_MS * phase);
        expect_true(spreads_within(&c, ORIGIN, WORLD_MS));
        expect_true(spreads_within(&c, 2, WORLD_MS));
        world_run(c.world, 5 * WORLD_MS);
        is_silent = true;
        expect_true(spreads_within(&c, ORIGIN, 2100 * WORLD_MS));
        world_close(c.world);
    }
}

/* After a repair the victim has a relay, and no backup neighbour would cover its failure. */
GB_TEST(sends, in_a_mesh_the_origin_announces_on_its_pruned_link)
{
    cluster c;
    cluster_open(t, &c, 100);
    resize(&c, 3, QUIET_TIME);
    is_silent = true;
    (void)write_once(&c, ORIGIN);
    is_silent = false;
    world_run(c.world, WORLD_MS);
    (void)write_once(&c, 2); /* its I-HAVE makes it the victim's relay */
    world_run(c.world, 2 * QUIET_TIME);
    c.world->nodes[2].is_frozen = true;
    update u = write_once(&c, ORIGIN);
    world_run(c.world, 5 * WORLD_MS);
    expect_false(has_spread(c.world, &u));
    expect_true(world_run_until(c.world, has_spread, &u, 45 * WORLD_MS));
    world_close(c.world);
}

/* Only the seed can be dialled, so each other member has just its link to the seed. */
GB_TEST(sends, an_origin_pushes_outside_the_rings_to_a_member_that_lacks_neighbours)
{
    cluster c;
    cluster_open(t, &c, 100);
    for (uint32_t i = 1; i < 24; i++) {
        c.world->nodes[i].lan = i;
    }
    resize(&c, 24, RELINK_TIME);
    expect_true(spreads_within(&c, 0, 5 * WORLD_MS));
    world_close(c.world);
}

GB_TEST(sends, rings_that_have_shrunk_to_the_size_of_a_mesh_become_one_in_the_end)
{
    cluster c;
    cluster_open(t, &c, 100);
    resize(&c, MESH_KEPT_MAX + 1, 400 * WORLD_S);
    expect_false(c.world->nodes[0].engine->rings.is_mesh);
    resize(&c, MESH_KEPT_MAX, 400 * WORLD_S);
    for (uint32_t i = 0; i < c.size; i++) {
        expect_uint(world_links(c.world, i), c.size - 1);
    }
    expect_few_sends(&c, "shrunk and rested");
    world_close(c.world);
}

/* A restarted member of a cluster that has shrunk to 18 forms a mesh, while the others keep the
 * rings and need it as a relay. */
GB_TEST(sends, a_member_that_keeps_a_mesh_relays_for_those_on_rings)
{
    cluster c;
    cluster_open(t, &c, 100);
    resize(&c, MESH_KEPT_MAX + 1, RELINK_TIME);
    resize(&c, MESH_MAX + 2, QUIET_TIME);
    for (uint32_t i = 1; i < c.size; i += 2) {
        world_kill(c.world, i);
        world_start(c.world, i, 0);
        world_run(c.world, WORLD_S);
    }
    world_run(c.world, RELINK_TIME);
    expect_false(c.world->nodes[0].engine->rings.is_mesh);
    expect_true(c.world->nodes[1].engine->rings.is_mesh);
    for (uint32_t i = 0; i < c.size; i++) {
        expect_true(spreads_within(&c, i, 5 * WORLD_MS));
    }
    world_close(c.world);
}
