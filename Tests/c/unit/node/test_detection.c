/* SPDX-License-Identifier: Apache-2.0 */
/* test_detection.c: nodes that run the built-in failure detector. */
#include "kit/kit.h"

#include "engine/core/context.h"
#include "node/node.h"

#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

static const gb_detector_options quick = {
    .size = sizeof quick, .suspicion_min_us = 100000, .suspicion_max_us = 200000};

GB_TEST(detection, a_closed_node_is_declared_dead_and_the_host_sees_no_facts)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    options.detector = &quick;
    gb_node *a = kit_node(&k, &options);
    expect_ok(gb_node_join(a));
    gb_node *b = kit_join(&k, "b", gb_node_port(a));
    kit_wait_members(&k, a, GB_STATUS_ALIVE, 2);
    expect_ok(gb_node_configure(a, &options.settings));
    expect_ok(gb_node_close(b));
    kit_wait_members(&k, a, GB_STATUS_DEAD, 1);

    uint32_t own_flags = 0;
    for (const gb_event *event; gb_node_event_next(a, &event) == GB_OK;) {
        expect_true(event->kind < GB_EVENT_LINK_OPENED || event->kind > GB_EVENT_BURIED);
        if (event->kind == GB_EVENT_MEMBER && (event->flags & GB_MEMBER_IS_SELF) != 0) {
            own_flags = event->flags;
        }
        gb_event_release(a, event);
    }
    expect_true((own_flags & GB_MEMBER_HAS_DETECTOR) != 0);
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

GB_TEST(detection, the_engine_knows_the_acceptable_pause_of_the_options)
{
    kit k;
    kit_open(&k, t);
    const gb_detector_options patient = {.size = sizeof patient, .acceptable_pause_us = 60000000};
    gb_node_options options = kit_options("a");
    options.detector = &patient;
    gb_node *a = kit_node(&k, &options);
    expect_uint(a->engine->acceptable_pause.given_us, 60000000);
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

/* The highest descriptor on `port` that is a listener, or that is a connection. -1 if none is. */
static int highest_on_port(uint16_t port, bool is_listener)
{
    for (int fd = 1023; fd >= 0; fd--) {
        struct sockaddr_in address = {0};
        socklen_t size = sizeof address;
        if (getsockname(fd, (struct sockaddr *)&address, &size) == 0 &&
            address.sin_family == AF_INET && ntohs(address.sin_port) == port &&
            (getpeername(fd, (struct sockaddr *)&address, &size) != 0) == is_listener) {
            return fd;
        }
    }
    return -1;
}

/* Linux releases the descriptors of a killed process from the highest down. */
GB_TEST(detection, a_crash_would_close_the_listener_before_the_links)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    gb_node *a = kit_node(&k, &options);
    expect_ok(gb_node_join(a));
    gb_node *b = kit_join(&k, "b", gb_node_port(a));
    kit_wait_members(&k, a, GB_STATUS_ALIVE, 2);
    int link = highest_on_port(gb_node_port(a), false);
    expect_true(link >= 0);
    expect_true(highest_on_port(gb_node_port(a), true) > link);
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

GB_TEST(detection, two_detectors_and_bad_options_are_refused)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    options.detector = &quick;
    options.has_detector = true;
    gb_node *node;
    gb_err_info info;
    expect_err(gb_node_open(k.loop, &options, &node, &info), GB_EINVAL);
    expect_not_null(strstr(info.text, "has_detector"));

    const gb_detector_options bad = {.size = sizeof bad, .helper_count = 9};
    options.detector = &bad;
    options.has_detector = false;
    expect_err(gb_node_open(k.loop, &options, &node, &info), GB_EINVAL);
    expect_not_null(strstr(info.text, "helper_count"));
    kit_close(&k);
}
