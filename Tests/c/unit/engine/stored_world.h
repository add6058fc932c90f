/* SPDX-License-Identifier: Apache-2.0 */
/* Engines that crash, and restart with the addresses that they have stored. */
#ifndef GB_TEST_STORED_WORLD_H
#define GB_TEST_STORED_WORLD_H

#include "shared_world.h"

/* Kills the node, and lets all others declare it dead. */
static inline void crash(world *w, uint32_t index)
{
    world_kill(w, index);
    world_run(w, 10 * WORLD_MS);
    for (uint32_t i = 0; i < w->options.node_count; i++) {
        if (engine(w, i) != NULL) {
            act_on(w, i, index, GB_ACT_DEAD);
        }
    }
}

static inline void store_and_kill(world *w, uint32_t index, gb_stored_addresses *files)
{
    gb_stored_addresses next;
    (void)gb_engine_addresses_to_store(engine(w, index), files, &next);
    /* The engine only lends the hosts and names. */
    for (uint32_t i = 0; i < next.count; i++) {
        uint32_t owner = 0;
        while (!gb_slice_equal(next.addresses[i].host, TEXT(w->nodes[owner].host))) {
            owner++;
        }
        next.addresses[i].host = TEXT(w->nodes[owner].host);
        if (i >= next.counted && next.names[i - next.counted].len > 0) {
            next.names[i - next.counted] = TEXT(w->nodes[owner].name);
        }
    }
    *files = next;
    world_kill(w, index);
}

/* A node that is its own seed has none. */
static inline void start_stored(world *w, uint32_t index, uint32_t seed,
                                const gb_stored_addresses *files)
{
    gb_test *t = w->test;
    char name[32];
    (void)snprintf(name, sizeof name, "%s", w->nodes[index].name);
    world_start_with(w, index, name, 0, &seed, seed == index ? 0 : 1);
    gb_engine *e = engine(w, index);
    expect_ok(gb_engine_keep_config(e));
    gb_engine_keep_shared(e);
    gb_engine_set_clock(e, w->now, EPOCH + w->now);
    expect_ok(gb_engine_restore_identity(e, &(gb_cluster_ids){0}, files));
    gb_engine_join(e, w->now);
    world_flush(w, index);
    world_run(w, 5 * WORLD_S);
}

#endif
