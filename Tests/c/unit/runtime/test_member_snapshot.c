/* SPDX-License-Identifier: Apache-2.0 */
/* test_member_snapshot.c: a snapshot that is built from the former one equals a fresh one. */
#include "runtime/handoff/member_snapshot.h"

#include "unit/engine/world.h"

#include <stdio.h>

typedef struct scene {
    world *w;
    gb_members *members; /* the latest snapshot of node 0 */
} scene;

static void take_snapshot(scene *s)
{
    gb_test *t = s->w->test;
    gb_engine *engine = s->w->nodes[0].engine;
    gb_members *former = s->members;
    gb_members *fresh;
    expect_ok(gb_members_open(t->allocator, engine, former, &s->members));
    expect_ok(gb_members_open(t->allocator, engine, NULL, &fresh));
    gb_engine_mark_listed(engine);
    gb_members_release(t->allocator, former);
    expect_uint(s->members->count, fresh->count);
    for (uint32_t i = 0; i < fresh->count; i++) {
        const gb_member *actual = &s->members->members[i];
        const gb_member *expected = &fresh->members[i];
        expect_true(gb_slice_equal(actual->name, expected->name));
        expect_true(gb_slice_equal(actual->host, expected->host));
        expect_uint(actual->port, expected->port);
        expect_uint(actual->flags, expected->flags);
        expect_uint(actual->status, expected->status);
        expect_uint(actual->generation, expected->generation);
    }
    gb_members_release(t->allocator, fresh);
}

/* Takes a snapshot after each step, which is shorter than the latency of a message. */
static void follow(scene *s)
{
    for (int step = 0; step < 100; step++) {
        world_run(s->w, 100);
        take_snapshot(s);
    }
    world_run(s->w, 2 * WORLD_S);
    take_snapshot(s);
}

/* Nodes 0 to 2 run, and each has its index as its position in the snapshot. */
static scene scene_open(gb_test *t)
{
    scene s = {.w = world_open(t, &(world_options){.node_count = 4, .has_detector = true})};
    for (uint32_t i = 0; i < 3; i++) {
        world_start(s.w, i, 0);
        follow(&s);
    }
    return s;
}

static void scene_close(scene *s)
{
    gb_members_release(s->w->allocator, s->members);
    world_close(s->w);
}

GB_TEST(member_snapshot, follows_an_address_change)
{
    scene s = scene_open(t);
    gb_address address = {GB_SCOPE_PUBLIC, gb_slice_from_str("moved"), 7001};
    for (uint32_t i = 0; i < 2; i++) {
        expect_ok(gb_engine_advertise(s.w->nodes[i].engine, s.w->now, &address, 1));
        world_flush(s.w, i);
        follow(&s);
        expect_true(gb_slice_equal(s.members->members[i].host, address.host));
    }
    scene_close(&s);
}

GB_TEST(member_snapshot, follows_a_restart_at_another_address)
{
    scene s = scene_open(t);
    world_kill(s.w, 1);
    (void)snprintf(s.w->nodes[1].host, sizeof s.w->nodes[1].host, "moved");
    world_start(s.w, 1, 0);
    follow(&s);
    expect_uint(s.members->members[1].generation, 2);
    expect_true(gb_slice_equal(s.members->members[1].host, gb_slice_from_str("moved")));
    scene_close(&s);
}

GB_TEST(member_snapshot, follows_the_reuse_of_a_slot)
{
    for (int sees_empty_slot = 0; sees_empty_slot < 2; sees_empty_slot++) {
        scene s = scene_open(t);
        world *w = s.w;
        uint32_t slot = world_participant(w, 0, 1)->slot;
        gb_engine_leave(w->nodes[1].engine, w->now);
        world_flush(w, 1);
        follow(&s);
        world_kill(w, 1);
        expect_ok(gb_engine_forget(w->nodes[0].engine, w->now, gb_slice_from_str("node-1")));
        world_flush(w, 0);
        world_run(w, 5 * WORLD_S);
        if (sees_empty_slot) {
            take_snapshot(&s);
            expect_uint(s.members->count, 2);
        }
        world_start(w, 3, 0);
        world_run(w, WORLD_S);
        expect_uint(world_participant(w, 0, 3)->slot, slot);
        take_snapshot(&s);
        scene_close(&s);
    }
}
