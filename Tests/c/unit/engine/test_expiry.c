/* SPDX-License-Identifier: Apache-2.0 */
/* Values with a time to live, as readers on other nodes see them. */
#include "reader.h"

#include <stdio.h>

static world *open_cluster(gb_test *t, world_options options, reader *seen)
{
    options.node_count = 3;
    options.on_event = reader_on_event;
    options.on_event_user = seen;
    world *w = world_open(t, &options);
    world_start(w, 0, 0);
    world_start(w, 1, 0);
    world_run(w, WORLD_S);
    return w;
}

GB_TEST(expiry, it_is_reported_once_and_on_time_whatever_the_owner_does)
{
    enum { RUNS, LEAVES, CRASHES, FREEZES, FATE_COUNT };
    const uint32_t ttls_ms[] = {300, 4000, 600000};
    for (int variant = 0; variant < FATE_COUNT * 3; variant++) {
        reader seen[READER_NODES_MAX] = {0};
        world *w = open_cluster(t, (world_options){0}, seen);
        uint32_t ttl_ms = ttls_ms[variant / FATE_COUNT];
        gb_time_us due = w->now + ttl_ms * WORLD_MS;
        reader_set_lease(w, "lease", ttl_ms);
        world_run(w, 100 * WORLD_MS);
        if (variant % FATE_COUNT == LEAVES) {
            gb_engine_leave(w->nodes[1].engine, w->now);
            world_flush(w, 1);
        } else if (variant % FATE_COUNT == CRASHES) {
            world_kill(w, 1);
        }
        w->nodes[1].is_frozen = variant % FATE_COUNT == FREEZES;
        world_run(w, due - w->now - 10 * WORLD_MS);
        expect_true(reader_finds(w, 0, "lease", NULL) && seen[0].delete_count == 0);
        world_run(w, 20 * WORLD_MS);
        expect_true(!reader_finds(w, 0, "lease", NULL) && seen[0].delete_count == 1);
        w->nodes[1].is_frozen = false;
        world_run(w, 30 * WORLD_S);
        expect_uint(seen[0].set_count, 1);
        expect_uint(seen[0].delete_count, 1);
        world_check(w);
        world_close(w);
    }
}

GB_TEST(expiry, a_value_does_not_return_when_its_owner_reconnects)
{
    /* With the short grace the owner has purged its tombstone, and sends the whole lane again. */
    for (uint64_t grace_s = 2; grace_s <= 200; grace_s *= 100) {
        reader seen[READER_NODES_MAX] = {0};
        world_options options = {.byte_rate = 100000};
        options.settings.tombstone_grace_us = grace_s * WORLD_S;
        world *w = open_cluster(t, options, seen);
        reader_set_lease(w, "lease", 4000);
        world_run(w, WORLD_S);
        w->nodes[1].part = 1;
        for (int i = 0; i < 5000; i++) {
            char key[16];
            (void)snprintf(key, sizeof key, "k%d", i);
            world_set(w, 1, key, "a backlog that delays the deletion");
        }
        world_run(w, 20 * WORLD_S);
        w->nodes[1].part = 0;
        for (int step = 0; step < 3000; step++) {
            expect_false(reader_finds(w, 0, "lease", NULL));
            world_run(w, 10 * WORLD_MS);
        }
        expect_true(world_is_converged(w, NULL));
        expect_uint(seen[0].set_count, 5001);
        expect_uint(seen[0].delete_count, 1);
        world_check(w);
        world_close(w);
    }
}

GB_TEST(expiry, a_joiner_never_sees_what_expired_before)
{
    reader seen[READER_NODES_MAX] = {0};
    world *w = open_cluster(t, (world_options){0}, seen);
    reader_set_lease(w, "short", 1000);
    reader_set_lease(w, "long", 9000);
    gb_time_us due = w->now + 9 * WORLD_S;
    world_run(w, 100 * WORLD_MS);
    world_kill(w, 1);
    world_run(w, 2 * WORLD_S);
    world_start(w, 2, 0);
    world_run(w, 20 * WORLD_S);
    expect_uint(seen[2].set_count, 1);
    expect_uint(seen[2].delete_count, 1);
    expect_true(seen[2].deleted_at + 10 * WORLD_MS > due);
    expect_true(seen[2].deleted_at < due + 10 * WORLD_MS);
    world_close(w);
}

GB_TEST(expiry, a_lease_that_is_renewed_in_time_stays)
{
    reader seen[READER_NODES_MAX] = {0};
    world *w = open_cluster(t, (world_options){0}, seen);
    for (int i = 0; i < 20; i++) {
        reader_set_lease(w, "lease", 1000);
        world_run(w, 900 * WORLD_MS);
        expect_true(reader_finds(w, 0, "lease", NULL));
    }
    expect_uint(seen[0].delete_count, 0);
    world_run(w, WORLD_S);
    reader_set_lease(w, "lease", 1000);
    world_run(w, 100 * WORLD_MS);
    expect_true(reader_finds(w, 0, "lease", NULL));
    expect_uint(seen[0].set_count, 21);
    expect_uint(seen[0].delete_count, 1);
    world_close(w);
}
