/* SPDX-License-Identifier: Apache-2.0 */
/* A silent or slow member cannot use up the places of calls to other members. */
#include "world.h"

#include <goferbroke/messaging.h>

#define S(text) gb_slice_from_str(text)
#define SILENT 2

typedef struct tally {
    world *world;
    uint64_t id;
    uint32_t events[3];
    uint32_t overloaded; /* outcomes of one member */
    uint32_t succeeded;  /* calls */
    uint32_t overdue;
    bool holds_requests;
    uint64_t held[GB_CALLS_MAX];
    uint32_t held_count;
} tally;

static uint8_t bytes[GB_MIB];

static void on_event(world_node *node, const gb_event *event, void *user)
{
    tally *y = user;
    gb_test *t = node->world->test;
    if (event->kind == GB_EVENT_USER) {
        y->events[node->index]++;
    } else if (event->kind == GB_EVENT_CALL && y->holds_requests && node->index == SILENT) {
        y->held[y->held_count] = event->call;
        y->held_count++;
    } else if (event->kind == GB_EVENT_CALL) {
        expect_ok(gb_engine_answer(node->engine, node->world->now, event->call, GB_OK, S("")));
    } else if (event->kind == GB_EVENT_ANSWER && event->code == GB_EOVERLOADED) {
        expect_slice(event->name, S("node-2"));
        y->overloaded++;
    } else if (event->kind == GB_EVENT_CALL_DONE) {
        y->succeeded += event->code == GB_OK ? 1 : 0;
        y->overdue += (event->flags & GB_CALL_WAS_OVERDUE) != 0 ? 1 : 0;
    }
}

static world *tally_open(tally *y, gb_test *t)
{
    const world_options options = {.node_count = 3,
                                   .settings.value_size_max = GB_MIB,
                                   .on_event = on_event,
                                   .on_event_user = y};
    *y = (tally){.world = world_open(t, &options)};
    for (uint32_t i = 0; i < 3; i++) {
        world_start(y->world, i, 0);
        expect_ok(gb_engine_serve(y->world->nodes[i].engine, S("topic"), true));
    }
    world_run(y->world, 8 * WORLD_S);
    return y->world;
}

/* A request, or without `to` a user event. */
static gb_err call(tally *y, const char *to, size_t size)
{
    const gb_call c = {.size = sizeof c,
                       .kind = to == NULL ? GB_CALL_EVENT : GB_CALL_REQUEST,
                       .timeout_us = 10 * WORLD_S,
                       .topic = S("topic"),
                       .payload = gb_slice_make(bytes, size),
                       .to = S(to == NULL ? "" : to)};
    y->id++;
    gb_err err = gb_engine_call(y->world->nodes[0].engine, y->world->now, y->id, &c);
    world_flush(y->world, 0);
    return err;
}

static uint32_t open_count(const tally *y)
{
    gb_call_stats stats = {.size = sizeof stats};
    (void)gb_engine_read_calls(y->world->nodes[0].engine, &stats);
    return stats.open_count;
}

GB_TEST(places, broadcasts_and_requests_go_on_beside_a_silent_member)
{
    tally y;
    world *w = tally_open(&y, t);
    w->nodes[SILENT].is_frozen = true;
    for (uint32_t i = 0; i < 2400; i++) {
        expect_ok(call(&y, NULL, 8));
        expect_ok(call(&y, "node-1", 8));
        world_run(w, 2500);
        expect_true(open_count(&y) <= 2 * GB_CALLS_MAX);
    }
    expect_uint(y.events[1], 2400);
    expect_uint(y.succeeded, 2400);
    expect_true(y.overloaded > 0);
    expect_err(call(&y, "node-2", 8), GB_EOVERLOADED);

    w->nodes[SILENT].is_frozen = false;
    world_run(w, WORLD_S);
    expect_uint(y.events[SILENT] + y.overloaded, 2400);
    expect_uint(open_count(&y), 0);
    expect_ok(call(&y, "node-2", 8));
    world_close(w);
}

GB_TEST(places, large_payloads_for_a_silent_member_leave_room_for_others)
{
    tally y;
    world *w = tally_open(&y, t);
    w->nodes[SILENT].is_frozen = true;
    uint32_t accepted = 0;
    for (uint32_t i = 0; i < 150; i++) {
        accepted += call(&y, "node-2", GB_MIB) == GB_OK ? 1 : 0;
        expect_ok(call(&y, "node-1", 8));
        world_run(w, 20 * WORLD_MS);
    }
    expect_true(accepted >= 64 && accepted <= 128);
    world_close(w);
}

GB_TEST(places, a_slow_member_still_gets_as_many_requests_as_there_are_places)
{
    tally y;
    world *w = tally_open(&y, t);
    y.holds_requests = true;
    for (uint32_t i = 0; i < GB_CALLS_MAX; i++) {
        expect_ok(call(&y, "node-2", 8));
        world_run(w, 3 * WORLD_MS);
    }
    expect_ok(call(&y, "node-1", 8));
    for (uint32_t i = 0; i < y.held_count; i++) {
        expect_ok(gb_engine_answer(w->nodes[SILENT].engine, w->now, y.held[i], GB_OK, S("")));
    }
    world_flush(w, SILENT);
    world_run(w, WORLD_S);
    expect_uint(y.succeeded, GB_CALLS_MAX + 1);
    world_close(w);
}

GB_TEST(places, calls_that_time_out_give_the_share_back)
{
    tally y;
    world *w = tally_open(&y, t);
    w->nodes[SILENT].is_frozen = true;
    for (uint32_t i = 0; i < GB_CALLS_MAX; i++) {
        expect_ok(call(&y, "node-2", 8));
    }
    expect_err(call(&y, "node-1", 8), GB_EOVERLOADED);
    world_run(w, 300 * WORLD_MS);
    expect_ok(call(&y, "node-1", 8));
    expect_err(call(&y, "node-2", 8), GB_EOVERLOADED);
    gb_engine_cancel(w->nodes[0].engine, w->now, 1);
    expect_ok(call(&y, "node-2", 8));
    world_run(w, 11 * WORLD_S);
    expect_uint(y.overdue, GB_CALLS_MAX);
    expect_ok(call(&y, "node-2", 8));
    world_close(w);
}
