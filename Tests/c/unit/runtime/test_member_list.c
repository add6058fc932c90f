/* SPDX-License-Identifier: Apache-2.0 */
/* test_member_list.c: a list that is built from the former one equals a fresh one. */
#include "runtime/handoff/member_list.h"

#include "engine/membership/members.h"
#include "engine/membership/retention.h"
#include "engine/membership/status.h"
#include "runtime/handoff/member_snapshot.h"
#include "unit/engine/world.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

typedef struct scene {
    world *w;
    gb_member_list *members; /* the latest snapshot of node 0 */
} scene;

static uint32_t status_of(const gb_member *member)
{
    return member->status;
}

static void expect_same(gb_test *t, const gb_member_list *list, const gb_members *fresh)
{
    uint32_t cursor = 0;
    uint32_t counts[GB_MEMBER_CLASS_COUNT] = {0};
    for (uint32_t i = 0; i < fresh->count; i++) {
        const gb_member *expected = &fresh->members[i];
        const gb_member *actual = gb_member_list_find(list, expected->name);
        expect_true(actual != NULL && gb_slice_equal(actual->host, expected->host));
        expect_uint(actual->port, expected->port);
        expect_uint(actual->flags, expected->flags);
        expect_uint(actual->status, expected->status);
        expect_uint(actual->generation, expected->generation);
        expect_uint(actual->incarnation, expected->incarnation);
        expect_uint(actual->accusers, expected->accusers);
        counts[expected->status]++;
        const gb_member *next = gb_member_list_next(list, &cursor);
        expect_true(next != NULL && gb_member_list_find(list, next->name) == next);
    }
    expect_true(gb_member_list_next(list, &cursor) == NULL);
    expect_uint(list->alive_count, counts[GB_STATUS_ALIVE]);
    expect_true(memcmp(list->class_counts, counts, sizeof counts) == 0);
}

static void take_snapshot(scene *s)
{
    gb_test *t = s->w->test;
    gb_engine *engine = s->w->nodes[0].engine;
    gb_member_list *former = s->members;
    gb_members *fresh;
    expect_ok(gb_member_list_open(t->allocator, engine, former, status_of, &s->members));
    expect_ok(gb_members_open_matching(t->allocator, engine, NULL, NULL, &fresh));
    gb_member_list_release(t->allocator, former);
    expect_same(t, s->members, fresh);
    gb_members_release(t->allocator, fresh);
}

static const gb_member *listed(const scene *s, uint32_t index)
{
    return gb_member_list_find(s->members, gb_slice_from_str(s->w->nodes[index].name));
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

/* Nodes 0 to 2 run. */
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
    gb_member_list_release(s->w->allocator, s->members);
    world_close(s->w);
}

GB_TEST(member_list, follows_an_address_change)
{
    scene s = scene_open(t);
    gb_address address = {GB_SCOPE_PUBLIC, gb_slice_from_str("moved"), 7001};
    for (uint32_t i = 0; i < 2; i++) {
        expect_ok(gb_engine_advertise(s.w->nodes[i].engine, s.w->now, &address, 1));
        world_flush(s.w, i);
        follow(&s);
        expect_true(gb_slice_equal(listed(&s, i)->host, address.host));
    }
    scene_close(&s);
}

GB_TEST(member_list, follows_a_restart_at_another_address)
{
    scene s = scene_open(t);
    world_kill(s.w, 1);
    (void)snprintf(s.w->nodes[1].host, sizeof s.w->nodes[1].host, "moved");
    world_start(s.w, 1, 0);
    follow(&s);
    expect_uint(listed(&s, 1)->generation, 2);
    expect_true(gb_slice_equal(listed(&s, 1)->host, gb_slice_from_str("moved")));
    scene_close(&s);
}

GB_TEST(member_list, follows_the_reuse_of_a_slot)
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
            expect_true(listed(&s, 1) == NULL);
        }
        world_start(w, 3, 0);
        world_run(w, WORLD_S);
        expect_uint(world_participant(w, 0, 3)->slot, slot);
        take_snapshot(&s);
        scene_close(&s);
    }
}

GB_TEST(member_list, follows_reports_and_links)
{
    scene s = scene_open(t);
    world_kill(s.w, 2);
    follow(&s);
    expect_uint(listed(&s, 2)->flags & GB_MEMBER_IS_LINKED, 0);
    const gb_action report = {.kind = GB_ACT_ACCUSE,
                              .name = gb_slice_from_str("node-2"),
                              .generation = 1,
                              .reason = GB_ACCUSE_SILENT};
    gb_engine_act(s.w->nodes[1].engine, s.w->now, &report);
    world_flush(s.w, 1);
    follow(&s);
    expect_uint(listed(&s, 2)->accusers, 1);
    scene_close(&s);
}

/* Enough for hundreds of names to collide in the hash table. */
#define CROWD_SIZE 4000

static gb_peer *crowd_member(scene *s, uint32_t index)
{
    char name[16];
    (void)snprintf(name, sizeof name, "crowd-%u", index);
    return peer_learn(s->w->nodes[0].engine, gb_slice_from_str(name), 1, 0, false);
}

static scene crowd_open(gb_test *t)
{
    scene s = {.w = world_open(t, &(world_options){.node_count = 1,
                                                   .has_detector = true,
                                                   .participant_count_max = GB_PARTICIPANTS_MAX})};
    world_start(s.w, 0, 0);
    for (uint32_t i = 0; i < CROWD_SIZE; i++) {
        announce(s.w->nodes[0].engine, crowd_member(&s, i), false);
    }
    take_snapshot(&s);
    return s;
}

GB_TEST(member_list, a_change_copies_little_and_survives_a_lack_of_memory)
{
    scene s = crowd_open(t);
    gb_engine *e = s.w->nodes[0].engine;
    peer_set_status(e, crowd_member(&s, 7), GB_STATUS_DEAD);
    gb_member_list *former = s.members;
    gb_err err = GB_ENOMEM;
    for (uint64_t allowed = 0; err != GB_OK && allowed < 32; allowed++) {
        gb_failing_allocator_exhaust(&t->counted, allowed);
        err = gb_member_list_open(t->allocator, e, former, status_of, &s.members);
        gb_failing_allocator_relax(&t->counted);
    }
    expect_ok(err);
    const gb_slice dead = gb_slice_from_str("crowd-7");
    const gb_slice other = gb_slice_from_str("crowd-8");
    expect_uint(gb_member_list_find(former, dead)->status, GB_STATUS_ALIVE);
    expect_uint(gb_member_list_find(s.members, dead)->status, GB_STATUS_DEAD);
    expect_true(gb_member_list_find(former, other) == gb_member_list_find(s.members, other));
    gb_member_list_release(t->allocator, former);
    take_snapshot(&s);
    scene_close(&s);
}

/* Returns its argument if that list has the whole crowd alive. */
static void *read_crowd(void *list)
{
    uint32_t count = 0;
    const gb_member *member;
    for (uint32_t at = 0; (member = gb_member_list_next(list, &at)) != NULL;) {
        count +=
            member->status == GB_STATUS_ALIVE && gb_member_list_find(list, member->name) == member;
    }
    return count == CROWD_SIZE + 1 ? list : NULL;
}

GB_TEST(member_list, a_reader_keeps_its_list_while_members_are_forgotten)
{
    scene s = crowd_open(t);
    gb_engine *e = s.w->nodes[0].engine;
    gb_member_list *held = gb_member_list_ref(s.members);
    pthread_t reader;
    expect_int(pthread_create(&reader, NULL, read_crowd, held), 0);
    for (uint32_t round = 0; round < 4; round++) {
        for (uint32_t i = round; i < CROWD_SIZE; i += 4) {
            gb_peer *peer = crowd_member(&s, i);
            peer_set_status(e, peer, GB_STATUS_LEFT);
            expect_ok(gb_engine_forget(e, s.w->now, peer_name(e, peer)));
        }
        (void)peer_forget_departed(e);
        take_snapshot(&s);
        expect_uint(s.members->class_counts[GB_STATUS_LEFT], 0);
    }
    void *result;
    expect_int(pthread_join(reader, &result), 0);
    expect_true(result == held && read_crowd(held) == held);
    gb_member_list_release(t->allocator, held);
    scene_close(&s);
}
