/* SPDX-License-Identifier: Apache-2.0 */
/* A node that is asked to leave while requests run or arrive. */
#include "caller.h"

static uint8_t large[GB_VALUE_SIZE_MAX];

static void leave(caller *c, uint32_t index)
{
    gb_engine_leave(c->world->nodes[index].engine, c->world->now);
    world_flush(c->world, index);
}

static bool has_left(const caller *c, uint32_t index)
{
    return c->world->nodes[index].events[GB_EVENT_LEFT] > 0;
}

static uint8_t status_of(const caller *c, uint32_t observer, uint32_t index)
{
    gb_member member = {0};
    (void)gb_engine_member(c->world->nodes[observer].engine,
                           gb_slice_from_str(c->world->nodes[index].name), &member);
    return member.status;
}

static void open_with_timeout(caller *c, gb_test *t, world_options options)
{
    options.settings.leave_timeout_us = 5 * WORLD_S;
    caller_open(c, t, options, 0, 0);
}

GB_TEST(drain, a_running_handler_answers_and_a_new_request_is_refused)
{
    caller c;
    open_with_timeout(&c, t, (world_options){.node_count = 4});
    c.is_slow[1] = true;
    caller_start(&c, 0, caller_request(&c, 1, ""));
    uint64_t running = c.id;
    world_run(c.world, 10 * WORLD_MS);
    leave(&c, 1);
    expect_err(caller_call(&c, 2, caller_request(&c, 1, "")), GB_ENO_HANDLER);
    expect_uint(c.runs[1], 0);
    /* The handler may need other members for its work. */
    expect_ok(caller_call(&c, 1, caller_request(&c, 2, "")));
    world_run(c.world, 4800 * WORLD_MS);
    expect_false(has_left(&c, 1));
    c.id = running;
    c.is_done = false;
    caller_release(&c, 1);
    expect_ok(caller_wait(&c));
    expect_str(c.answer, "late");
    world_run(c.world, 200 * WORLD_MS);
    expect_true(has_left(&c, 1));
    world_close(c.world);
}

GB_TEST(drain, a_handler_that_never_answers_does_not_cost_the_leave)
{
    caller c;
    open_with_timeout(&c, t, (world_options){.node_count = 4, .latency_us = 50 * WORLD_MS});
    c.is_slow[1] = true;
    caller_start(&c, 0, caller_request(&c, 1, ""));
    world_run(c.world, WORLD_S);
    leave(&c, 1);
    world_run(c.world, 5500 * WORLD_MS);
    expect_true(has_left(&c, 1) && c.is_done);
    expect_err(c.code, GB_EDIED);
    expect_uint(status_of(&c, 3, 1), GB_STATUS_LEFT);
    world_close(c.world);
}

GB_TEST(drain, a_call_that_the_host_gives_up_ends_with_the_member_and_frees_the_leave)
{
    caller c;
    open_with_timeout(&c, t, (world_options){.node_count = 4});
    c.is_slow[1] = true;
    caller_start(&c, 0, caller_request(&c, 1, ""));
    world_run(c.world, 10 * WORLD_MS);
    leave(&c, 1);
    expect_ok(gb_engine_answer(c.world->nodes[1].engine, c.world->now, c.held[1], GB_EDIED,
                               gb_slice_make(NULL, 0)));
    world_flush(c.world, 1);
    world_run(c.world, 200 * WORLD_MS);
    expect_true(has_left(&c, 1) && c.is_done);
    expect_err(c.code, GB_EDIED);
    world_close(c.world);
}

GB_TEST(drain, a_large_answer_on_a_slow_link_is_not_overtaken_by_the_leave)
{
    for (uint32_t flags = 0; flags <= GB_CALL_IS_BULK; flags++) {
        caller c;
        open_with_timeout(&c, t, (world_options){.node_count = 4, .byte_rate = sizeof large / 2});
        c.is_slow[1] = true;
        gb_call call = caller_request(&c, 1, "");
        call.flags = flags;
        caller_start(&c, 0, call);
        world_run(c.world, 100 * WORLD_MS);
        expect_ok(gb_engine_answer(c.world->nodes[1].engine, c.world->now, c.held[1], GB_OK,
                                   gb_slice_make(large, sizeof large)));
        leave(&c, 1);
        expect_ok(caller_wait(&c));
        expect_uint(c.answer_size, sizeof large);
        world_close(c.world);
    }
}

static uint64_t far_from_first(uint32_t a, uint32_t b)
{
    return a + b == 1 ? 200 * WORLD_MS : 0;
}

/* The leave reaches the caller through the others long before the direct link carries anything. */
GB_TEST(drain, a_request_at_any_moment_of_a_leave_is_answered_or_safe_to_retry)
{
    for (int offset_ms = -450; offset_ms <= 450; offset_ms += 75) {
        caller c;
        open_with_timeout(&c, t, (world_options){.node_count = 3, .distance_us = far_from_first});
        if (offset_ms >= 0) {
            leave(&c, 1);
            world_run(c.world, (uint64_t)offset_ms * WORLD_MS);
        }
        caller_start(&c, 0, caller_request(&c, 1, ""));
        if (offset_ms < 0) {
            world_run(c.world, (uint64_t)-offset_ms * WORLD_MS);
            leave(&c, 1);
        }
        gb_err code = caller_wait(&c);
        expect_err(code, c.runs[1] == 1 ? GB_OK : GB_ENO_HANDLER);
        world_run(c.world, 6 * WORLD_S);
        expect_err(caller_call(&c, 0, caller_request(&c, 1, "")), GB_EDIED);
        world_close(c.world);
    }
}

GB_TEST(drain, a_query_gets_the_answer_of_a_leaving_member_through_the_tree)
{
    caller c;
    open_with_timeout(&c, t, (world_options){.node_count = 30});
    for (uint32_t leaver = 5; leaver < 30; leaver += 6) {
        c.is_slow[leaver] = true;
        caller_start(&c, 0, (gb_call){.kind = GB_CALL_QUERY});
        world_run(c.world, 100 * WORLD_MS);
        leave(&c, leaver);
        caller_release(&c, leaver);
        expect_ok(caller_wait(&c));
        expect_ok(c.codes[leaver]);
        world_run(c.world, 3 * WORLD_S);
    }
    world_close(c.world);
}

GB_TEST(drain, an_idle_node_leaves_at_once)
{
    caller c;
    open_with_timeout(&c, t, (world_options){.node_count = 3});
    expect_ok(caller_call(&c, 0, caller_request(&c, 1, "")));
    world_run(c.world, WORLD_S);
    leave(&c, 1);
    world_run(c.world, 5 * WORLD_MS);
    expect_true(has_left(&c, 1));
    world_close(c.world);
}
