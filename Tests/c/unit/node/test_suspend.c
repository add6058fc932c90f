/* SPDX-License-Identifier: Apache-2.0 */
/* test_suspend.c: a machine that is suspended and resumed.
 *
 * The linker prefers this file's clock_gettime to that of the C library. A suspend moves
 * CLOCK_BOOTTIME forward and leaves CLOCK_MONOTONIC alone, as the kernel does. */
#include "kit/kit.h"

#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define HOUR_S 3600

static atomic_long suspended_s;

int clock_gettime(clockid_t clock, struct timespec *out)
{
    int status = (int)syscall(SYS_clock_gettime, clock, out);
    if (status == 0 && clock == CLOCK_BOOTTIME) {
        out->tv_sec += atomic_load(&suspended_s);
    }
    return status;
}

static void set_lease(gb_test *t, gb_node *node, const char *key, uint64_t ttl_ms)
{
    expect_ok(gb_node_set(node, GB_LANE_USER, gb_slice_from_str("test"), gb_slice_from_str(key),
                          GB_VALUE_STRING, gb_slice_from_str("held"), ttl_ms));
}

static void expect_deletion(kit *k, gb_node *node)
{
    gb_test *t = k->t;
    const gb_event *event = kit_event(k, node, GB_EVENT_DELTA);
    expect_null(event->record);
    gb_event_release(node, event);
}

GB_TEST(suspend, a_ttl_counts_the_time_and_timers_still_work)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = kit_join(&k, "a", 0);
    set_lease(t, node, "lease", UINT64_C(1000) * HOUR_S / 2);
    kit_expect_event(&k, node, GB_EVENT_DELTA);
    expect_true(kit_has(node, "a", "lease", "held"));

    atomic_fetch_add(&suspended_s, HOUR_S);
    expect_true(kit_has(node, "a", "lease", NULL));
    expect_deletion(&k, node);

    set_lease(t, node, "later", 50);
    kit_expect_event(&k, node, GB_EVENT_DELTA);
    expect_deletion(&k, node);
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

/* A detector recognizes its own pause by a late tick. */
GB_TEST(suspend, the_detector_sees_a_gap_between_two_ticks)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    options.has_detector = true;
    gb_node *node = kit_node(&k, &options);
    expect_ok(gb_node_join(node));
    const gb_event *tick = kit_event(&k, node, GB_EVENT_TICK);
    gb_time_us before = tick->time_us;
    gb_event_release(node, tick);

    atomic_fetch_add(&suspended_s, HOUR_S);
    uint64_t gap = 0;
    for (int i = 0; i < 100 && gap < UINT64_C(1000000) * HOUR_S; i++) {
        tick = kit_event(&k, node, GB_EVENT_TICK);
        gap = tick->time_us - before;
        before = tick->time_us;
        gb_event_release(node, tick);
    }
    expect_true(gap >= UINT64_C(1000000) * HOUR_S);
    expect_ok(gb_node_close(node));
    kit_close(&k);
}
