/* SPDX-License-Identifier: Apache-2.0 */
/* Requests to one member. */
#include "caller.h"

#include "engine/core/link.h"
#include "engine/core/peer.h"

static uint8_t large[GB_VALUE_SIZE_MAX];

static uint32_t bulk_links(const gb_engine *e)
{
    uint32_t count = 0;
    GB_LIST_EACH(node, &e->table.links)
    {
        count += link_of(node)->role == GB_ROLE_BULK && link_of(node)->state == LINK_OPEN ? 1 : 0;
    }
    return count;
}

static bool is_linked(const world *w, uint32_t index, uint32_t other)
{
    gb_member member = {0};
    (void)gb_engine_member(w->nodes[index].engine, gb_slice_from_str(w->nodes[other].name),
                           &member);
    return (member.flags & GB_MEMBER_IS_LINKED) != 0;
}

GB_TEST(requests, each_outcome_has_its_own_code)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 5}, 4, 1);
    gb_call call = caller_request(&c, 1, "hello");
    call.context = gb_slice_from_str("trace");
    expect_ok(caller_call(&c, 0, call));
    expect_str(c.answer, "hello");
    expect_str(c.context, "trace");
    expect_uint(caller_frames(&c), 2);
    expect_ok(caller_call(&c, 0, caller_request(&c, 0, "self")));
    expect_str(c.answer, "self");
    expect_err(caller_call(&c, 0, caller_request(&c, 1, "fail")), GB_EHANDLER);
    expect_err(caller_call(&c, 0, caller_request(&c, 4, "")), GB_ETOO_OLD);
    call.topic = gb_slice_from_str("other");
    expect_err(caller_call(&c, 0, call), GB_ENO_HANDLER);
    expect_ok(gb_engine_serve(c.world->nodes[1].engine, gb_slice_from_str(GB_TOPIC_ANY), true));
    expect_ok(caller_call(&c, 0, call));
    call.to = gb_slice_from_str("nobody");
    expect_err(caller_call(&c, 0, call), GB_EUNKNOWN_NODE);

    c.is_slow[2] = true;
    expect_err(caller_call(&c, 0, caller_request(&c, 2, "")), GB_ETIMEDOUT);
    world_run(c.world, WORLD_S);
    expect_uint(c.cancels[2], 1);
    caller_start(&c, 0, caller_request(&c, 2, ""));
    world_run(c.world, WORLD_S);
    gb_engine_cancel(c.world->nodes[0].engine, c.world->now, c.id);
    world_flush(c.world, 0);
    world_run(c.world, WORLD_MS);
    expect_err(c.code, GB_ECANCELLED);
    expect_uint(c.cancels[2], 1);
    caller_start(&c, 0, caller_request(&c, 2, ""));
    world_kill(c.world, 2);
    expect_err(caller_wait(&c), GB_EDIED);

    c.is_slow[1] = true;
    caller_start(&c, 0, caller_request(&c, 1, ""));
    gb_engine_leave(c.world->nodes[0].engine, c.world->now);
    world_flush(c.world, 0);
    expect_err(caller_wait(&c), GB_ECLOSED);
    world_close(c.world);
}

GB_TEST(requests, a_cut_link_loses_no_answer_and_repeats_no_handler)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 3}, 0, 0);
    c.is_slow[1] = true;
    caller_start(&c, 0, caller_request(&c, 1, ""));
    for (int i = 0; i < 3; i++) {
        world_run(c.world, 2 * WORLD_S);
        expect_true(world_cut_link(c.world, 0, 1));
    }
    caller_release(&c, 1);
    expect_ok(caller_wait(&c));
    expect_str(c.answer, "late");
    expect_uint(c.runs[1], 1);
    world_close(c.world);
}

GB_TEST(requests, a_forgotten_call_is_not_delivered_again)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 2}, 0, 0);
    world *w = c.world;
    gb_call call = caller_request(&c, 1, "first");
    c.is_slow[1] = true;
    caller_start(&c, 0, call);
    world_run(w, WORLD_MS);
    /* The caller never gets this answer, because it is written to no link. */
    gb_link *link = link_of(gb_list_first(&w->nodes[1].engine->table.links));
    expect_ok(gb_engine_answer(w->nodes[1].engine, w->now, c.held[1], GB_OK, call.payload));
    expect_true(link->out.len > 0);
    gb_out_clear(&link->out);
    c.is_slow[1] = false;
    call = (gb_call){.size = sizeof call, .kind = GB_CALL_REQUEST, .timeout_us = WORLD_S};
    call.topic = gb_slice_from_str("echo");
    call.to = gb_slice_from_str(w->nodes[1].name);
    for (uint64_t i = 0; i < 5000; i++) {
        expect_ok(gb_engine_call(w->nodes[0].engine, w->now, 100 + i, &call));
        if (i % 500 == 499) {
            world_flush(w, 0);
            world_run(w, 50 * WORLD_MS);
        }
    }
    expect_uint(c.runs[1], 5001);
    expect_true(world_cut_link(w, 0, 1));
    expect_err(caller_wait(&c), GB_EANSWER_LOST);
    expect_uint(c.runs[1], 5001);
    world_close(w);
}

GB_TEST(requests, both_ends_bound_what_is_in_flight)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 3}, 0, 0);
    world *w = c.world;
    c.is_slow[1] = true;
    gb_call call = caller_request(&c, 1, "");
    for (uint32_t i = 0; i < GB_CALLS_MAX; i++) {
        caller_start(&c, 0, call);
    }
    world_run(w, WORLD_S);
    expect_err(caller_call(&c, 2, call), GB_EOVERLOADED);
    expect_uint(c.runs[1], 0);
    call.size = sizeof call;
    call.topic = gb_slice_from_str("echo");
    call.timeout_us = WORLD_S;
    expect_err(gb_engine_call(w->nodes[0].engine, w->now, 5000, &call), GB_EOVERLOADED);

    call.payload = gb_slice_make(large, sizeof large);
    for (uint64_t i = 0; i < GB_CALL_BYTES_MAX / sizeof large; i++) {
        expect_ok(gb_engine_call(w->nodes[2].engine, w->now, 6000 + i, &call));
    }
    expect_err(gb_engine_call(w->nodes[2].engine, w->now, 7000, &call), GB_EOVERLOADED);
    world_close(w);
}

GB_TEST(requests, a_link_is_dialled_on_demand_and_closed_when_idle)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 24}, 0, 0);
    uint32_t far = 1;
    while (is_linked(c.world, 0, far)) {
        far++;
    }
    expect_ok(caller_call(&c, 0, caller_request(&c, far, "")));
    expect_uint(caller_frames(&c), 2);
    world_run(c.world, 20 * WORLD_S);
    expect_true(is_linked(c.world, 0, far));
    world_run(c.world, 12 * WORLD_S);
    expect_false(is_linked(c.world, 0, far));
    world_close(c.world);
}

GB_TEST(requests, they_work_over_a_relayed_link)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 3, .has_traversal = true}, 0, 0);
    gb_member member;
    expect_true(gb_engine_member(c.world->nodes[1].engine, gb_slice_from_str("node-2"), &member));
    expect_true((member.flags & GB_MEMBER_IS_RELAYED) != 0);
    gb_call call = caller_request(&c, 2, "");
    call.payload = gb_slice_make(large, GB_MIB);
    call.flags = GB_CALL_IS_BULK;
    expect_ok(caller_call(&c, 1, call));
    expect_uint(c.answer_size, GB_MIB);
    world_close(c.world);
}

GB_TEST(requests, a_large_one_does_not_delay_heartbeats_or_updates)
{
    for (uint32_t flags = 0; flags <= GB_CALL_IS_BULK; flags++) {
        caller c;
        caller_open(&c, t, (world_options){.node_count = 2, .byte_rate = 200000}, 0, 0);
        world *w = c.world;
        gb_call call = caller_request(&c, 1, "");
        call.payload = gb_slice_make(large, sizeof large);
        call.flags = flags;
        call.timeout_us = 100 * WORLD_S;
        uint32_t heartbeats = w->nodes[1].events[GB_EVENT_HEARTBEAT];
        caller_start(&c, 0, call);
        world_run(w, 10 * WORLD_S);
        world_set(w, 0, "k", "meanwhile");
        world_run(w, flags == 0 ? 600 * WORLD_MS : 2 * WORLD_MS);
        expect_true(world_has(w, 1, 0, "k", "meanwhile"));
        expect_true(w->nodes[1].events[GB_EVENT_HEARTBEAT] >= heartbeats + 4);
        expect_ok(caller_wait(&c));
        expect_uint(c.answer_size, sizeof large);
        expect_uint(bulk_links(w->nodes[0].engine), flags);
        world_run(w, 100 * WORLD_S);
        expect_uint(bulk_links(w->nodes[0].engine) + bulk_links(w->nodes[1].engine), 0);
        expect_uint(w->nodes[1].events[GB_EVENT_LINK_CLOSED], 0);
        world_close(w);
    }
}

GB_TEST(requests, wrong_calls_are_refused_with_their_cause)
{
    gb_err_info info;
    gb_call call = {.size = sizeof call, .kind = GB_CALL_REQUEST};
    expect_err(gb_call_check(&call, &info), GB_EINVAL);
    expect_str(info.text, "call: the timeout must be positive and at most 24 hours");
    call.timeout_us = 1;
    expect_err(gb_call_check(&call, NULL), GB_ENAME);
    call.to = gb_slice_from_str("a");
    expect_err(gb_call_check(&call, NULL), GB_ENAME);
    call.topic = call.to;
    expect_ok(gb_call_check(&call, NULL));
    call.payload = (gb_slice){large, sizeof large + 1};
    expect_err(gb_call_check(&call, NULL), GB_EVALUE_SIZE);
    call.kind = GB_CALL_RECEIPT;
    expect_err(gb_call_check(&call, NULL), GB_EGROUP);
    call.filter.name_count = 1;
    expect_err(gb_call_check(&call, NULL), GB_EINVAL);
    expect_err(gb_call_check(NULL, NULL), GB_EINVAL);
}

GB_TEST(requests, a_slow_bulk_request_survives_many_small_ones_and_a_timeout)
{
    caller c;
    caller_open(&c, t, (world_options){.node_count = 2, .byte_rate = 1000000}, 0, 0);
    world *w = c.world;
    gb_call call = caller_request(&c, 1, "");
    call.flags = GB_CALL_IS_BULK;
    expect_ok(caller_call(&c, 0, call));
    call.payload = gb_slice_make(large, sizeof large);
    call.timeout_us = 3600 * WORLD_S;
    world_run(w, WORLD_MS);
    caller_start(&c, 0, call);
    call = (gb_call){.size = sizeof call, .kind = GB_CALL_REQUEST, .timeout_us = WORLD_S};
    call.topic = gb_slice_from_str("echo");
    call.to = gb_slice_from_str(w->nodes[1].name);
    for (uint64_t i = 0; i < 5000; i++) {
        call.flags = i == 0 ? GB_CALL_IS_BULK : 0;
        expect_ok(gb_engine_call(w->nodes[0].engine, w->now, 100 + i, &call));
        if (i % 500 == 499) {
            world_flush(w, 0);
            world_run(w, 200 * WORLD_MS);
        }
    }
    expect_ok(caller_wait(&c));
    gb_call_stats stats = {.size = sizeof stats};
    expect_ok(gb_engine_read_calls(w->nodes[0].engine, &stats));
    expect_uint(stats.reroutes, 0);
    /* The request that timed out was withdrawn before it left. */
    expect_uint(c.runs[1], 5000);
    world_run(w, 60 * WORLD_S);
    expect_uint(bulk_links(w->nodes[0].engine), 0);
    world_close(w);
}
