/* SPDX-License-Identifier: Apache-2.0 */
/* A seed that is set at run time is reported with the member that it leads to. */
#include "kit/kit.h"

static void expect_answer(kit *k, gb_node *node, uint16_t port, const char *name)
{
    gb_test *t = k->t;
    const gb_endpoint seed = {"127.0.0.1", port};
    expect_ok(gb_node_set_seeds(node, NULL, 0));
    expect_ok(gb_node_set_seeds(node, &seed, 1));
    const gb_event *event = kit_event(k, node, GB_EVENT_SEED_ANSWERED);
    expect_slice(event->name, gb_slice_from_str(name));
    expect_slice(event->host, gb_slice_from_str(seed.host));
    expect_uint(event->port, port);
    gb_event_release(node, event);
}

GB_TEST(seed_answers, a_new_member_a_known_member_and_the_node_itself)
{
    kit k;
    kit_open(&k, t);
    gb_node *first = kit_join(&k, "first", 0);
    gb_node *second = kit_join(&k, "second", 0);
    kit_expect_event(&k, second, GB_EVENT_JOINED);
    expect_answer(&k, second, gb_node_port(first), "first");
    kit_wait_members(&k, second, GB_STATUS_ALIVE, 2);
    expect_answer(&k, second, gb_node_port(first), "first");
    expect_answer(&k, second, gb_node_port(second), "second");
    expect_ok(gb_node_close(second));
    expect_ok(gb_node_close(first));
    kit_close(&k);
}
