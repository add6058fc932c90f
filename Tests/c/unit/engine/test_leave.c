/* SPDX-License-Identifier: Apache-2.0 */
/* test_leave.c: GB_EVENT_LEFT reports whether the node's changes reached another member. */
#include "world.h"

#include <stdio.h>
#include <string.h>

#define VALUE_COUNT 20

static void note_flags(world_node *node, const gb_event *event, void *user)
{
    (void)node;
    if (event->kind == GB_EVENT_LEFT) {
        *(uint32_t *)user = event->flags;
    }
}

/* Node 0 sets 1 MB of values and leaves at once, with the last `frozen_count` nodes frozen. Checks
 * the report against what node 1 has received, and returns whether it says delivered. */
static bool leave_is_delivered(gb_test *t, world_options options, uint32_t frozen_count)
{
    uint32_t flags = UINT32_MAX;
    options.on_event = note_flags;
    options.on_event_user = &flags;
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < options.node_count; i++) {
        world_start(w, i, 0);
        world_run(w, WORLD_MS);
    }
    expect_true(world_run_until(w, world_is_converged, NULL, 30 * WORLD_S));
    for (uint32_t i = options.node_count - frozen_count; i < options.node_count; i++) {
        w->nodes[i].is_frozen = true;
    }
    static char value[50001];
    memset(value, 'v', sizeof value - 1);
    char key[16];
    for (int i = 0; i < VALUE_COUNT; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        world_set(w, 0, key, value);
    }
    gb_engine_leave(w->nodes[0].engine, w->now);
    world_flush(w, 0);
    for (int step = 0; step < 10000 && flags == UINT32_MAX; step++) {
        world_run(w, WORLD_MS);
    }
    expect_uint(w->nodes[0].events[GB_EVENT_LEFT], 1);
    bool is_delivered = (flags & GB_LEFT_UNDELIVERED) == 0;
    if (options.node_count > 1) {
        expect_int(world_has(w, 1, 0, key, value), is_delivered);
    }
    world_close(w);
    return is_delivered;
}

GB_TEST(leave, is_delivered_on_a_fast_network)
{
    expect_true(leave_is_delivered(t, (world_options){.node_count = 2}, 0));
}

GB_TEST(leave, is_delivered_in_classic_scuttlebutt_mode)
{
    world_options options = {.node_count = 2, .settings = {.gossip_mode = GB_GOSSIP_PAPER}};
    expect_true(leave_is_delivered(t, options, 0));
}

GB_TEST(leave, is_delivered_without_other_members)
{
    expect_true(leave_is_delivered(t, (world_options){.node_count = 1}, 0));
}

GB_TEST(leave, is_delivered_if_one_of_two_members_confirms)
{
    expect_true(leave_is_delivered(t, (world_options){.node_count = 3}, 1));
}

GB_TEST(leave, is_undelivered_if_the_link_is_too_slow)
{
    expect_false(leave_is_delivered(t, (world_options){.node_count = 2, .byte_rate = 20000}, 0));
}

GB_TEST(leave, is_undelivered_if_no_member_answers)
{
    expect_false(leave_is_delivered(t, (world_options){.node_count = 3}, 2));
}
