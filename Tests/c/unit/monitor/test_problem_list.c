/* SPDX-License-Identifier: Apache-2.0 */
/* When problems begin and end, in virtual time. */
#include "support/gb_test.h"

#include "platform/alloc.h"
#include "monitor/problems/list.h"

#include <stdio.h>
#include <string.h>

#define SECOND UINT64_C(1000000)

typedef struct log_lines {
    size_t room;
    size_t count;
    char text[256]; /* "+" for a beginning or "-" for an end, then the detail */
} log_lines;

static bool write_line(void *user, const gb_problem *problem, bool has_ended)
{
    log_lines *log = user;
    if (log->count == log->room) {
        return false;
    }
    log->count++;
    size_t size = strlen(log->text);
    (void)snprintf(log->text + size, sizeof log->text - size, "%c%.*s", has_ended ? '-' : '+',
                   (int)problem->detail.len, (const char *)problem->detail.base);
    return true;
}

static void expect_log(gb_test *t, gb_problem_list *list, uint64_t second, const char *expected)
{
    log_lines log = {.room = SIZE_MAX};
    gb_problem_list_advance(list, second * SECOND);
    expect_int(gb_problem_list_has_news(list), expected[0] != '\0');
    gb_problem_list_announce(list, write_line, &log);
    expect_str(log.text, expected);
}

static bool update(gb_problem_list *list, gb_problem_id id, const char *subject, const char *detail,
                   uint64_t second)
{
    return gb_problem_list_update(list, gb_problem_kind_of(id), subject, detail,
                                  (gb_moment){second * SECOND, (int64_t)second * 1000});
}

static size_t current_count(const gb_problem_list *list)
{
    gb_problem_snapshot *snapshot = gb_problem_list_copy(list);
    size_t count = snapshot->count;
    gb_free(list->allocator, snapshot);
    return count;
}

GB_TEST(problem_list, a_problem_begins_once_after_its_delay_with_its_start_time_and_latest_cause)
{
    gb_problem_list list = {.allocator = t->allocator};
    update(&list, GB_PROBLEM_NO_SEED_ANSWERS, "", "a", 1);
    expect_uint(gb_problem_list_deadline(&list), 6 * SECOND);
    expect_log(t, &list, 5, "");
    expect_uint(current_count(&list), 0);
    expect_log(t, &list, 6, "+a");
    update(&list, GB_PROBLEM_JOIN_REFUSED_FOR_NETWORK, "", "b", 20);
    expect_log(t, &list, 86400, "");
    expect_uint(gb_problem_list_deadline(&list), UINT64_MAX);
    gb_problem_snapshot *snapshot = gb_problem_list_copy(&list);
    expect_uint(snapshot->count, 1);
    expect_int(snapshot->problems[0].since_ms, 1000);
    expect_slice(
        snapshot->problems[0].advice,
        gb_slice_from_str(gb_problem_kind_of(GB_PROBLEM_JOIN_REFUSED_FOR_NETWORK)->advice));
    gb_free(t->allocator, snapshot);
    update(&list, GB_PROBLEM_NO_SEED_ANSWERS, "", NULL, 86400);
    update(&list, GB_PROBLEM_NO_SEED_ANSWERS, "", NULL, 86400);
    expect_uint(current_count(&list), 0);
    expect_log(t, &list, 86400, "-b");
    expect_null(list.first);
}

GB_TEST(problem_list, short_bursts_never_become_a_problem)
{
    gb_problem_list list = {.allocator = t->allocator};
    for (uint64_t second = 0; second < 400; second++) {
        if (second % 40 < 29) {
            update(&list, GB_PROBLEM_SUSTAINED_PACING, "", "a", second);
        }
        expect_log(t, &list, second, "");
    }
    expect_null(list.first);
}

GB_TEST(problem_list, the_quiet_time_counts_from_the_last_observation)
{
    gb_problem_list list = {.allocator = t->allocator};
    update(&list, GB_PROBLEM_LIMIT_REACHED, "", "a", 0);
    expect_log(t, &list, 0, "+a");
    update(&list, GB_PROBLEM_LIMIT_REACHED, "", "a", 100);
    expect_uint(gb_problem_list_deadline(&list), 220 * SECOND);
    expect_log(t, &list, 219, "");
    expect_log(t, &list, 220, "-a");
    expect_null(list.first);
}

GB_TEST(problem_list, a_flood_is_bounded_and_hides_no_other_code)
{
    gb_problem_list list = {.allocator = t->allocator};
    for (int i = 0; i < 1000; i++) {
        char text[16];
        (void)snprintf(text, sizeof text, "%d", i);
        update(&list, GB_PROBLEM_LIMIT_REACHED, text, "a", 0);
        const gb_problem_kind foreign = {.code = text, .message = "m", .advice = "a"};
        expect_true(gb_problem_list_update(&list, &foreign, "", "a", (gb_moment){0, 0}));
    }
    expect_uint(current_count(&list), GB_PROBLEM_SUBJECTS_MAX + GB_PROBLEM_FOREIGN_MAX);
    update(&list, GB_PROBLEM_DATA_DIRECTORY_FULL, "", "a", 1);
    expect_uint(current_count(&list), GB_PROBLEM_SUBJECTS_MAX + GB_PROBLEM_FOREIGN_MAX + 1);
    gb_problem_list_deinit(&list);
}

GB_TEST(problem_list, a_slow_log_gets_every_beginning_and_end_in_order)
{
    gb_problem_list list = {.allocator = t->allocator};
    update(&list, GB_PROBLEM_DATA_DIRECTORY_FULL, "", "a", 0);
    update(&list, GB_PROBLEM_DATA_DIRECTORY_FULL, "", NULL, 1);
    update(&list, GB_PROBLEM_DATA_DIRECTORY_FULL, "", "b", 2);
    log_lines log = {.room = 0};
    for (; log.room <= 3; log.room++) {
        expect_true(gb_problem_list_has_news(&list));
        gb_problem_list_announce(&list, write_line, &log);
    }
    expect_str(log.text, "+a-a+b");
    expect_false(gb_problem_list_has_news(&list));
    gb_problem_list_deinit(&list);
}

GB_TEST(problem_list, flapping_without_a_reader_is_bounded_and_keeps_the_current_problem)
{
    gb_problem_list list = {.allocator = t->allocator};
    for (uint64_t second = 0; second <= 1000; second++) {
        update(&list, GB_PROBLEM_DATA_DIRECTORY_FULL, "", second % 2 == 0 ? "a" : NULL, second);
    }
    log_lines log = {.room = SIZE_MAX};
    gb_problem_list_announce(&list, write_line, &log);
    expect_uint(log.count, 2 * GB_PROBLEM_ENDED_MAX + 1);
    expect_uint(current_count(&list), 1);
    gb_problem_list_deinit(&list);
}

GB_TEST(problem_list, a_detail_is_bounded_utf8)
{
    static char detail[2 * GB_PROBLEM_TEXT_MAX];
    memset(detail, 0xff, sizeof detail - 1);
    gb_problem_list list = {.allocator = t->allocator};
    update(&list, GB_PROBLEM_DISCOVERY_FAILED, "", detail, 0);
    gb_problem_snapshot *snapshot = gb_problem_list_copy(&list);
    expect_uint(snapshot->problems[0].detail.len, GB_PROBLEM_TEXT_MAX);
    expect_uint(snapshot->problems[0].detail.base[0], '?');
    gb_free(t->allocator, snapshot);
    gb_problem_list_deinit(&list);
}

static bool attempt_updates(gb_test *t, const gb_allocator *allocator)
{
    (void)t;
    gb_problem_list list = {.allocator = allocator};
    bool is_whole = update(&list, GB_PROBLEM_LINK_STALLS, "b", "once", 0);
    is_whole = update(&list, GB_PROBLEM_LINK_STALLS, "b", "twice", 1) && is_whole;
    gb_problem_snapshot *snapshot = gb_problem_list_copy(&list);
    gb_free(allocator, snapshot);
    gb_problem_list_deinit(&list);
    return is_whole && snapshot != NULL;
}

GB_TEST(problem_list, every_allocation_may_fail)
{
    gb_test_each_allocation_failure(t, attempt_updates);
}
