/* SPDX-License-Identifier: Apache-2.0 */
/* The authorizer and the facts that a transport gives to its engine. */
#include "world.h"

#include "engine/driver.h"

#include <stdio.h>

static void note_seed_failure(world_node *node, const gb_event *event, void *user)
{
    (void)user;
    if (event->kind == GB_EVENT_SEED_FAILED) {
        node->last_code = event->code;
        (void)snprintf(node->last_text, sizeof node->last_text, "%.*s", (int)event->text.len,
                       (const char *)event->text.base);
    }
}

static world *open_pair(gb_test *t)
{
    world *w = world_open(
        t, &(world_options){.node_count = 3, .has_detector = true, .on_event = note_seed_failure});
    world_start(w, 0, 0);
    world_start(w, 1, 0);
    world_run(w, 2 * WORLD_S);
    return w;
}

static gb_err refuse_node_2(void *user, const gb_greeting *greeting, gb_ruling *out)
{
    (void)user;
    (void)snprintf(out->text, sizeof out->text, "not this one");
    return gb_slice_equal(greeting->name, gb_slice_from_str("node-2")) ? GB_ETLS : GB_OK;
}

GB_TEST(driver, a_refused_hello_adds_no_member_and_the_dialler_learns_why)
{
    world *w = open_pair(t);
    gb_engine_set_authorizer(w->nodes[0].engine, refuse_node_2, NULL);
    world_start(w, 2, 0);
    world_run(w, 20 * WORLD_S);
    expect_uint(world_live_members(w, 0), 2);
    expect_true(w->nodes[2].events[GB_EVENT_SEED_FAILED] > 2);
    expect_int(w->nodes[2].last_code, GB_ETLS);
    expect_str(w->nodes[2].last_text, "not this one");
    expect_uint(w->nodes[2].events[GB_EVENT_REJECTED], 0); /* it keeps trying */
    world_check(w);
    world_close(w);
}

GB_TEST(driver, a_refused_welcome_adds_no_member)
{
    world *w = world_open(t, &(world_options){.node_count = 3, .on_event = note_seed_failure});
    world_start_with(w, 2, "node-2", 0, NULL, 0);
    world_start_with(w, 0, "node-0", 0, (uint32_t[]){2}, 1);
    gb_engine_set_authorizer(w->nodes[0].engine, refuse_node_2, NULL);
    world_run(w, 20 * WORLD_S);
    expect_uint(world_live_members(w, 0), 1);
    expect_uint(w->nodes[0].events[GB_EVENT_JOINED], 0);
    expect_int(w->nodes[0].last_code, GB_ETLS);
    world_close(w);
}

GB_TEST(driver, a_fact_survives_a_change_of_generation)
{
    world *w = open_pair(t);
    world_start(w, 2, 50);
    world_run(w, 2 * WORLD_S);
    world_kill(w, 2);
    world_run(w, 100 * WORLD_MS);
    w->nodes[2].generation = 0;
    world_start_with(w, 2, "node-2", 1, (uint32_t[]){0}, 1);
    gb_slice group = gb_slice_from_str("tls");
    gb_slice key = gb_slice_from_str("status");
    gb_slice value = gb_slice_from_str("mode=require\n");
    expect_ok(gb_engine_set_fact(w->nodes[2].engine, w->now, group, key, value));
    world_run(w, 5 * WORLD_S);
    expect_uint(w->nodes[2].events[GB_EVENT_GENERATION], 1);
    gb_delta delta;
    expect_ok(gb_engine_value(w->nodes[1].engine, gb_slice_from_str("node-2"), GB_LANE_MEMBERSHIP,
                              group, key, &delta));
    expect_slice(delta.value, value);
    world_check(w);
    world_close(w);
}
