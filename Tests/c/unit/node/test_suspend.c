/* SPDX-License-Identifier: Apache-2.0 */
/* test_suspend.c: a machine that is suspended and resumed, and a disk that hangs.
 *
 * The linker prefers this file's clock_gettime, fsync and fdatasync to those of the C library. A
 * suspend moves CLOCK_BOOTTIME forward and leaves CLOCK_MONOTONIC alone, as the kernel does. */
#include "kit/kit.h"

#include "node/commands.h"

#include <poll.h>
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

static atomic_bool is_disk_hung;
static atomic_bool is_write_waiting;

static void wait_for_disk(void)
{
    while (atomic_load(&is_disk_hung)) {
        atomic_store(&is_write_waiting, true);
        (void)poll(NULL, 0, 1);
    }
}

int fsync(int fd)
{
    wait_for_disk();
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
    wait_for_disk();
    return (int)syscall(SYS_fdatasync, fildes);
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

/* ---- Problems -------------------------------------------------------------------------------- */

typedef struct problem_search {
    const char *code;
    bool is_found;
} problem_search;

static bool match_problem(void *user, const gb_problem *problem)
{
    problem_search *search = user;
    search->is_found = gb_slice_equal(problem->code, gb_slice_from_str(search->code));
    return !search->is_found;
}

static bool has_problem(gb_node *node, const char *code)
{
    problem_search search = {.code = code};
    return gb_node_problems(node, match_problem, &search) == GB_OK && search.is_found;
}

static gb_err do_nothing(gb_node *node, void *argument, gb_time_us now)
{
    (void)node;
    (void)argument;
    (void)now;
    return GB_OK;
}

/* Returns when the node has run its timers and checks after the suspend. */
static void suspend(gb_test *t, gb_node *node, long seconds)
{
    atomic_fetch_add(&suspended_s, seconds);
    for (int turn = 0; turn < 4; turn++) {
        expect_ok(gb_command_run(node, do_nothing, NULL));
    }
}

GB_TEST(suspend, only_a_second_pause_is_a_problem)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = kit_join(&k, "a", 0);
    kit_expect_event(&k, node, GB_EVENT_JOINED);
    suspend(t, node, 0);
    suspend(t, node, HOUR_S);
    expect_false(has_problem(node, "repeated_pauses"));
    suspend(t, node, 10);
    expect_true(has_problem(node, "repeated_pauses"));
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

static bool is_write_held(void *user)
{
    (void)user;
    return atomic_load(&is_write_waiting);
}

static gb_node *open_with_held_write(kit *k)
{
    gb_test *t = k->t;
    gb_node_options options = kit_options("a");
    options.data_directory = kit_directory(k);
    gb_node *node = kit_node(k, &options);
    expect_ok(gb_node_join(node));
    atomic_store(&is_write_waiting, false);
    atomic_store(&is_disk_hung, true);
    expect_ok(kit_set(node, "k", "v"));
    kit_wait(k, "the write begins", is_write_held, NULL);
    return node;
}

GB_TEST(suspend, a_write_that_does_not_return_is_a_problem_until_it_does)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = open_with_held_write(&k);
    suspend(t, node, 8);
    suspend(t, node, 2);
    bool was_hung = has_problem(node, "data_directory_hung");
    atomic_store(&is_disk_hung, false);
    expect_true(was_hung);
    expect_ok(gb_node_sync(node, NULL));
    expect_false(has_problem(node, "data_directory_hung"));
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

GB_TEST(suspend, a_suspend_during_a_write_is_no_hung_disk)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = open_with_held_write(&k);
    suspend(t, node, HOUR_S);
    bool was_hung = has_problem(node, "data_directory_hung");
    atomic_store(&is_disk_hung, false);
    expect_false(was_hung);
    expect_ok(gb_node_close(node));
    kit_close(&k);
}
