/* SPDX-License-Identifier: Apache-2.0 */
/* gb_node_join_through on real sockets. */
#include "kit/kit.h"
#include "platform/limits.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <unistd.h>

/* A port that accepts connections and never answers, or one that refuses them. */
static uint16_t open_port(gb_test *t, bool is_listening, int *fd)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    *fd = socket(AF_INET, SOCK_STREAM, 0);
    expect_true(bind(*fd, (struct sockaddr *)&address, size) == 0);
    expect_true(getsockname(*fd, (struct sockaddr *)&address, &size) == 0);
    expect_true(!is_listening || listen(*fd, 8) == 0);
    return ntohs(address.sin_port);
}

static uint64_t join(kit *k, gb_node *node, uint16_t first, uint16_t second, uint64_t timeout_us)
{
    gb_test *t = k->t;
    char addresses[64];
    (void)snprintf(addresses, sizeof addresses, "127.0.0.1:%u, 127.0.0.1:%u", first, second);
    uint64_t id = 0;
    expect_ok(gb_node_join_through(node, addresses, timeout_us, &id, NULL));
    return id;
}

static void expect_end(kit *k, gb_node *node, uint64_t id, gb_err code, uint32_t count,
                       const char *cause)
{
    gb_test *t = k->t;
    const gb_event *event = kit_event(k, node, GB_EVENT_CALL_DONE);
    char text[256] = "";
    if (event->payload.len > 0) {
        memcpy(text, event->payload.base, event->payload.len);
    }
    expect_uint(event->call, id);
    expect_err(event->code, code);
    expect_uint(event->count, count);
    expect_true(strstr(text, cause) != NULL);
    gb_event_release(node, event);
}

GB_TEST(join_through, merges_clusters_and_counts_each_address_that_has_a_member)
{
    kit k;
    kit_open(&k, t);
    int fd;
    uint16_t closed = open_port(t, false, &fd);
    gb_node *a = kit_join(&k, "a", 0);
    gb_node *b = kit_join(&k, "b", 0);
    gb_node *c = kit_join(&k, "c", 0);
    kit_expect_event(&k, c, GB_EVENT_JOINED);
    expect_end(&k, c, join(&k, c, gb_node_port(a), closed, KIT_PATIENCE_US), GB_OK, 1, "");
    expect_uint(kit_members(c, GB_STATUS_ALIVE), 2);
    expect_end(&k, c, join(&k, c, gb_node_port(a), gb_node_port(b), KIT_PATIENCE_US), GB_OK, 2, "");
    expect_uint(kit_members(c, GB_STATUS_ALIVE), 3);
    expect_end(&k, c, join(&k, c, gb_node_port(b), gb_node_port(b), KIT_PATIENCE_US), GB_OK, 1, "");
    kit_wait_members(&k, a, GB_STATUS_ALIVE, 3);

    gb_node_options options = kit_options("d");
    gb_node *d = kit_node(&k, &options);
    expect_end(&k, d, join(&k, d, gb_node_port(a), gb_node_port(d), KIT_PATIENCE_US), GB_OK, 1, "");
    (void)close(fd);
    expect_ok(gb_node_close(d));
    expect_ok(gb_node_close(c));
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

GB_TEST(join_through, names_the_failure_each_time_and_keeps_trying)
{
    kit k;
    kit_open(&k, t);
    int fd;
    uint16_t port = open_port(t, false, &fd);
    gb_node_options options = kit_options("foreign");
    options.cluster = "another";
    gb_node *foreign = kit_node(&k, &options);
    expect_ok(gb_node_join(foreign));
    gb_node *a = kit_join(&k, "a", 0);
    kit_expect_event(&k, a, GB_EVENT_JOINED);
    uint16_t own = gb_node_port(a);
    uint16_t other = gb_node_port(foreign);
    expect_end(&k, a, join(&k, a, own, own, KIT_PATIENCE_US), GB_EINVAL, 0, "own address");
    expect_end(&k, a, join(&k, a, other, other, KIT_PATIENCE_US), GB_EREJECTED_CLUSTER, 0,
               "cluster");
    for (int i = 0; i < 3; i++) {
        expect_end(&k, a, join(&k, a, port, port, KIT_PATIENCE_US), GB_ECONNREFUSED, 0,
                   "127.0.0.1:");
    }
    (void)close(fd);
    options = kit_options("late");
    options.listen.port = port;
    gb_node *late = kit_node(&k, &options);
    expect_ok(gb_node_join(late));
    kit_wait_members(&k, a, GB_STATUS_ALIVE, 2);
    expect_ok(gb_node_close(late));
    expect_ok(gb_node_close(a));
    expect_ok(gb_node_close(foreign));
    kit_close(&k);
}

GB_TEST(join_through, ends_at_its_timeout_when_cancelled_and_when_the_node_leaves)
{
    kit k;
    kit_open(&k, t);
    int fd;
    uint16_t silent = open_port(t, true, &fd);
    gb_node *a = kit_join(&k, "a", 0);
    kit_expect_event(&k, a, GB_EVENT_JOINED);
    expect_end(&k, a, join(&k, a, silent, silent, 1000), GB_ETIMEDOUT, 0, "before the timeout");
    uint64_t first = join(&k, a, silent, silent, KIT_PATIENCE_US);
    uint64_t second = join(&k, a, silent, silent, KIT_PATIENCE_US);
    expect_ok(gb_node_cancel(a, first));
    expect_end(&k, a, first, GB_ECANCELLED, 0, "");
    expect_ok(gb_node_leave(a));
    expect_end(&k, a, second, GB_ECLOSED, 0, "");
    kit_expect_event(&k, a, GB_EVENT_LEFT);
    expect_err(gb_node_join_through(a, "127.0.0.1:1", 1, &first, NULL), GB_ECLOSED);
    expect_ok(gb_node_close(a));

    gb_node *b = kit_join(&k, "b", 0);
    (void)join(&k, b, silent, silent, KIT_PATIENCE_US);
    expect_ok(gb_node_close(b));
    (void)close(fd);
    kit_close(&k);
}

GB_TEST(join_through, takes_more_addresses_than_the_node_keeps)
{
    enum { CLOSED_COUNT = GB_LEARNED_ADDRESSES_MAX + 8 };
    kit k;
    kit_open(&k, t);
    gb_node *nodes[] = {kit_join(&k, "a", 0), kit_join(&k, "b", 0), kit_join(&k, "c", 0)};
    kit_expect_event(&k, nodes[0], GB_EVENT_JOINED);
    int fds[CLOSED_COUNT];
    char text[(CLOSED_COUNT + 2) * sizeof "127.0.0.1:65535,"];
    size_t size = 0;
    for (int i = 0; i < CLOSED_COUNT + 2; i++) {
        uint16_t port = i < CLOSED_COUNT ? open_port(t, false, &fds[i])
                                         : gb_node_port(nodes[1 + i - CLOSED_COUNT]);
        size += (size_t)snprintf(text + size, sizeof text - size, "127.0.0.1:%u,", port);
    }
    for (int round = 0; round < 2; round++) {
        uint64_t id;
        expect_ok(gb_node_join_through(nodes[0], text, GB_CALL_TIMEOUT_MAX_US, &id, NULL));
        expect_end(&k, nodes[0], id, GB_OK, 2, "");
    }
    for (int i = 0; i < CLOSED_COUNT; i++) {
        (void)close(fds[i]);
    }
    for (int i = 0; i < 3; i++) {
        expect_ok(gb_node_close(nodes[i]));
    }
    kit_close(&k);
}

GB_TEST(join_through, refuses_bad_arguments_and_works_beside_64_seeds)
{
    kit k;
    kit_open(&k, t);
    int fds[GB_SEEDS_MAX + 1];
    gb_endpoint seeds[GB_SEEDS_MAX + 1];
    for (int i = 0; i <= GB_SEEDS_MAX; i++) {
        seeds[i] = (gb_endpoint){"127.0.0.1", open_port(t, false, &fds[i])};
    }
    gb_node *a = kit_join(&k, "a", 0);
    kit_expect_event(&k, a, GB_EVENT_JOINED);
    expect_ok(gb_node_set_seeds(a, seeds, GB_SEEDS_MAX));
    char extra[32];
    (void)snprintf(extra, sizeof extra, "127.0.0.1:%u", seeds[GB_SEEDS_MAX].port);
    uint64_t id;
    gb_err_info info;
    expect_ok(gb_node_join_through(a, extra, KIT_PATIENCE_US, &id, &info));
    expect_end(&k, a, id, GB_ECONNREFUSED, 0, extra);
    expect_err(gb_node_join_through(a, extra, 0, &id, NULL), GB_EINVAL);
    expect_err(gb_node_join_through(a, NULL, 1, &id, NULL), GB_EINVAL);
    expect_err(gb_node_join_through(a, " ", 1, &id, NULL), GB_EINVAL);
    expect_err(gb_node_join_through(a, "a:0", 1, &id, NULL), GB_EINVAL);
    expect_err(gb_node_join_through(a, "file=seeds", 1, &id, &info), GB_EINVAL);
    expect_true(strstr(info.text, "file= works only in Seeds") != NULL);
    expect_end(&k, a, join(&k, a, seeds[0].port, seeds[9].port, KIT_PATIENCE_US), GB_ECONNREFUSED,
               0, "");
    for (int i = 0; i <= GB_SEEDS_MAX; i++) {
        (void)close(fds[i]);
    }
    expect_ok(gb_node_close(a));
    kit_close(&k);
}
