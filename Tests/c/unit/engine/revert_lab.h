/* SPDX-License-Identifier: Apache-2.0 */
/* Three members, one of which runs on a machine that can be saved and reverted. */
#ifndef GB_TEST_REVERT_LAB_H
#define GB_TEST_REVERT_LAB_H

#include "machine.h"
#include "shared_world.h"

#include "codec/inventory.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"

#define VM 2u
#define LOST_COUNT 200u

typedef struct lab {
    world *world;
    machine machine;
    gb_time_us saved_at;
    uint64_t generation;
    uint64_t call_id;
    bool is_done;
    gb_err code;
    char answer[32];
    uint32_t ping_count; /* of the machine */
    uint32_t run_count;  /* of node 0's handler, which answers with it */
} lab;

static inline void on_event(world_node *node, const gb_event *event, void *user)
{
    lab *l = user;
    if (event->kind == GB_EVENT_CALL) {
        l->run_count++;
        (void)gb_engine_answer(node->engine, node->world->now, event->call, GB_OK,
                               TEXT(numbered(l->run_count)));
    } else if (event->kind == GB_EVENT_CALL_DONE && event->call == l->call_id) {
        l->is_done = true;
        l->code = (gb_err)event->code;
        (void)snprintf(l->answer, sizeof l->answer, "%.*s", (int)event->payload.len,
                       event->payload.len > 0 ? (const char *)event->payload.base : "");
    }
}

static inline void on_send(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    lab *l = user;
    (void)to;
    for (size_t at = 0; from == VM && at < bytes.len;) {
        l->ping_count += bytes.base[at + 3] == GB_FRAME_PING ? 1 : 0;
        at += GB_FRAME_HEADER_SIZE + (gb_load_be32(bytes.base + at + 4) & 0xffffff);
    }
}

static inline void save_machine(lab *l)
{
    machine_save(&l->machine);
    l->saved_at = l->world->now;
    l->generation = engine(l->world, VM)->self->generation;
}

static inline world *open_lab(lab *l, gb_test *t, uint64_t missing_features)
{
    *l = (lab){0};
    machine_init(&l->machine);
    world *w = world_open(t, &(world_options){.node_count = 4,
                                              .has_detector = true,
                                              .on_event = on_event,
                                              .on_send = on_send,
                                              .on_event_user = l});
    l->world = w;
    w->nodes[VM].allocator = &l->machine.allocator;
    for (uint32_t i = 0; i <= VM; i++) {
        start(w, i, 0, (start_options){0});
        engine(w, i)->features &= i == VM ? UINT64_MAX : ~missing_features;
    }
    expect_ok(gb_engine_serve(engine(w, 0), TEXT("count"), true));
    world_run(w, 2 * WORLD_S);
    set(w, VM, "sale", "on");
    world_set(w, VM, "kept", "before");
    world_set(w, VM, "deleted", "before");
    world_run(w, 3 * WORLD_S);
    save_machine(l);
    return w;
}

static inline void close_lab(lab *l)
{
    world_check(l->world);
    world_close(l->world);
    machine_deinit(&l->machine);
}

/* Writes that follow before the world runs are made before the node has noticed anything. */
static inline void revert(lab *l, bool is_silent)
{
    world *w = l->world;
    machine_restore(&l->machine);
    w->nodes[VM].is_frozen = false;
    gb_engine_set_clock(engine(w, VM), w->now, EPOCH + l->saved_at + 1);
    gb_values_of(engine(w, VM))->history.floors.common =
        gb_values_of(engine(w, 0))->history.floors.common;
    world_revert(w, VM, is_silent);
}

static inline void write_now(world *w, const char *key, const char *value)
{
    gb_test *t = w->test;
    expect_ok(try_set(w, VM, key, value, 0, NULL));
}

static inline void write_lost_timeline(world *w)
{
    for (uint32_t i = 0; i < LOST_COUNT; i++) {
        write_now(w, numbered(i), "confirmed");
    }
    for (uint32_t i = 0; i < 100; i++) {
        set(w, VM, "status", numbered(i));
    }
    world_run(w, 3 * WORLD_S);
}

static inline void rewrite_heartbeat(world *w, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        write_now(w, "heartbeat", i + 1 < count ? "early" : "last");
    }
}

/* The common floor passes all stamps so far, so only unique ids protect the values. */
static inline void raise_common_floor(world *w)
{
    for (uint32_t i = 0; i <= VM; i++) {
        gb_values_of(engine(w, i))->history.floors.common = EPOCH + w->now;
    }
}

/* The others declare the machine dead, and drop its copies. */
static inline void stop_machine(world *w)
{
    w->nodes[VM].is_frozen = true;
    world_revert(w, VM, true);
    world_run(w, 10 * WORLD_MS);
    for (uint32_t i = 0; i < VM; i++) {
        const gb_action action = {.kind = GB_ACT_DEAD,
                                  .name = TEXT(w->nodes[VM].name),
                                  .generation = engine(w, VM)->self->generation};
        gb_engine_act(engine(w, i), w->now, &action);
        world_flush(w, i);
    }
    world_run(w, 6 * WORLD_S);
}

static inline void expect_lost_timeline(world *w)
{
    for (uint32_t i = 0; i < LOST_COUNT; i++) {
        expect_everywhere(w, numbered(i), "confirmed");
    }
}

static inline gb_write write_of(world *w, uint32_t index, const char *key)
{
    const gb_shared_table *table = &gb_values_of(engine(w, index))->table;
    return gb_write_view(gb_shared_record(gb_shared_find(table, TEXT("shared/g"), TEXT(key))));
}

static inline gb_write_id id_of(world *w, uint32_t index, const char *key)
{
    return write_of(w, index, key).id;
}

#endif
