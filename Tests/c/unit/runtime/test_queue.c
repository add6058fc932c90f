/* SPDX-License-Identifier: Apache-2.0 */
/* test_queue.c: events from the loop to the host. */
#include <goferbroke/messaging.h>

#include "kit/kit.h"
#include "support/gb_test.h"
#include "runtime/handoff/event_queue.h"

#include "state/record.h"

#include <poll.h>
#include <pthread.h>

static bool is_readable(const gb_event_queue *queue)
{
    struct pollfd at = {.fd = queue->read_fd, .events = POLLIN};
    return poll(&at, 1, 0) == 1;
}

static void stage(gb_event_queue *queue, uint32_t kind, uint64_t count)
{
    const gb_event event = {.kind = kind, .count = count, .name = gb_slice_from_str("n")};
    (void)gb_event_queue_stage(queue, &event);
}

static void expect_next(gb_test *t, gb_event_queue *queue, uint32_t kind, uint64_t count)
{
    const gb_event *event;
    expect_ok(gb_event_queue_next(queue, &event));
    expect_uint(event->kind, kind);
    expect_uint(event->count, count);
    gb_queued_event_release(t->allocator, event);
}

static void expect_dropped_user_events(gb_test *t, gb_event_queue *queue, uint64_t count)
{
    const gb_event *event;
    expect_ok(gb_event_queue_next(queue, &event));
    expect_uint(event->kind, GB_EVENT_LAGGED);
    expect_uint(event->flags, GB_LAGGED_USER_EVENTS);
    expect_err(event->code, GB_EOVERLOADED);
    expect_uint(event->count, count);
    gb_queued_event_release(t->allocator, event);
}

static void expect_empty(gb_test *t, gb_event_queue *queue)
{
    const gb_event *event;
    expect_err(gb_event_queue_next(queue, &event), GB_EAGAIN);
}

GB_TEST(queue, events_come_in_order_and_the_descriptor_tells)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 10, 100000, NULL));
    expect_false(is_readable(&queue));
    stage(&queue, GB_EVENT_EXCHANGE, 1);
    stage(&queue, GB_EVENT_EXCHANGE, 2);
    expect_empty(t, &queue);
    gb_event_queue_publish(&queue);
    stage(&queue, GB_EVENT_EXCHANGE, 3);
    gb_event_queue_publish(&queue);
    expect_true(is_readable(&queue));
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 1);
    expect_true(is_readable(&queue));
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 2);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 3);
    expect_empty(t, &queue);
    expect_false(is_readable(&queue));
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, that_somebody_was_heard_wakes_nobody_and_is_there_with_the_next_event)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 10, 100000, NULL));
    stage(&queue, GB_EVENT_HEARTBEAT, 1);
    gb_event_queue_publish(&queue);
    expect_false(is_readable(&queue));
    stage(&queue, GB_EVENT_TICK, 2);
    gb_event_queue_publish(&queue);
    expect_true(is_readable(&queue));
    expect_next(t, &queue, GB_EVENT_HEARTBEAT, 1);
    expect_next(t, &queue, GB_EVENT_TICK, 2);
    expect_empty(t, &queue);
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, slices_and_records_outlive_the_caller_and_the_queue)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 10, 100000, NULL));
    const gb_delta delta = {.type = GB_VALUE_STRING,
                            .group = gb_slice_from_str("g"),
                            .key = gb_slice_from_str("k"),
                            .value = gb_slice_from_str("v")};
    gb_record *record;
    expect_ok(gb_record_open(t->allocator, &delta, &record));
    char name[] = "some";
    const gb_event event = {
        .kind = GB_EVENT_DELTA, .name = gb_slice_from_str(name), .record = record};
    expect_true(gb_event_queue_stage(&queue, &event));
    name[0] = 'x';
    gb_record_release(t->allocator, record);
    gb_event_queue_publish(&queue);
    const gb_event *taken;
    expect_ok(gb_event_queue_next(&queue, &taken));
    gb_event_queue_deinit(&queue);
    expect_slice(taken->name, gb_slice_from_str("some"));
    expect_slice(gb_record_value(taken->record), gb_slice_from_str("v"));
    gb_queued_event_release(t->allocator, taken);
}

GB_TEST(queue, a_slow_host_is_told_once_how_many_it_missed)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 3, 100000, NULL));
    for (uint64_t i = 1; i <= 10; i++) {
        stage(&queue, GB_EVENT_EXCHANGE, i);
        gb_event_queue_publish(&queue);
    }
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 1);
    /* There is room, but until the host has come to the lag it would miss what lies between. */
    stage(&queue, GB_EVENT_EXCHANGE, 11);
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 2);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 3);
    expect_next(t, &queue, GB_EVENT_LAGGED, 8);
    expect_empty(t, &queue);
    stage(&queue, GB_EVENT_EXCHANGE, 12);
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 12);
    expect_empty(t, &queue);
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, a_gap_in_user_events_counts_as_a_user_event)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 1, 100000, NULL));
    const gb_event gap = {.kind = GB_EVENT_LAGGED, .flags = GB_LAGGED_USER_EVENTS, .count = 5};
    expect_true(gb_event_queue_stage(&queue, &gap));
    expect_true(gb_event_queue_is_caught_up(&queue));
    stage(&queue, GB_EVENT_MEMBER, 1);
    expect_true(gb_event_queue_stage(&queue, &gap));
    stage(&queue, GB_EVENT_MEMBER, 2);
    expect_true(gb_event_queue_stage(&queue, &gap));
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_LAGGED, 5);
    expect_next(t, &queue, GB_EVENT_MEMBER, 1);
    expect_dropped_user_events(t, &queue, 10);
    const gb_event *lagged;
    expect_ok(gb_event_queue_next(&queue, &lagged));
    expect_uint(lagged->count, 1);
    expect_uint(lagged->flags, 0);
    gb_queued_event_release(t->allocator, lagged);
    expect_true(gb_event_queue_is_caught_up(&queue));
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, dropped_user_events_cost_no_other_event)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 2, 100000, NULL));
    for (int round = 0; round < 2; round++) {
        for (uint64_t i = 1; i <= 5; i++) {
            stage(&queue, GB_EVENT_USER, i);
        }
        expect_true(gb_event_queue_is_caught_up(&queue));
        stage(&queue, GB_EVENT_DELTA, 6);
        stage(&queue, GB_EVENT_TICK, 7);
        gb_event_queue_publish(&queue);
        expect_next(t, &queue, GB_EVENT_USER, 1);
        expect_next(t, &queue, GB_EVENT_USER, 2);
        expect_dropped_user_events(t, &queue, 3);
        expect_next(t, &queue, GB_EVENT_DELTA, 6);
        expect_next(t, &queue, GB_EVENT_TICK, 7);
        gb_event_queue_settle(&queue, true, 0);
        gb_event_queue_publish(&queue);
        expect_empty(t, &queue);
    }
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, the_count_of_dropped_user_events_is_clamped)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 1, 100000, NULL));
    const gb_event gap = {
        .kind = GB_EVENT_LAGGED, .flags = GB_LAGGED_USER_EVENTS, .count = UINT32_MAX};
    for (int i = 0; i < 3; i++) {
        expect_true(gb_event_queue_stage(&queue, &gap));
    }
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_LAGGED, UINT32_MAX);
    expect_dropped_user_events(t, &queue, UINT32_MAX);
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, a_full_queue_still_takes_last_words_and_clients)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 2, 100000, NULL));
    for (uint64_t i = 1; i <= 3; i++) {
        stage(&queue, GB_EVENT_EXCHANGE, i);
    }
    stage(&queue, GB_EVENT_CLIENT_REQUEST, 0);
    const gb_event request = {.kind = GB_EVENT_CLIENT_REQUEST};
    expect_false(gb_event_queue_stage(&queue, &request));
    stage(&queue, GB_EVENT_CLIENT_CLOSED, 0);
    stage(&queue, GB_EVENT_LEFT, 0);
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 1);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 2);
    expect_next(t, &queue, GB_EVENT_LAGGED, 1);
    expect_next(t, &queue, GB_EVENT_CLIENT_REQUEST, 0);
    expect_next(t, &queue, GB_EVENT_CLIENT_CLOSED, 0);
    expect_next(t, &queue, GB_EVENT_LEFT, 0);
    expect_empty(t, &queue);
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, events_that_hold_much_memory_are_bounded_too)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 1000, 4096, NULL));
    static const uint8_t bytes[1500];
    for (int i = 0; i < 5; i++) {
        const gb_event event = {.kind = GB_EVENT_EXCHANGE,
                                .text = gb_slice_make(bytes, sizeof bytes)};
        expect_true(gb_event_queue_stage(&queue, &event));
    }
    gb_event_queue_publish(&queue);
    for (int i = 0; i < 3; i++) {
        expect_next(t, &queue, GB_EVENT_EXCHANGE, 0);
    }
    expect_next(t, &queue, GB_EVENT_LAGGED, 2);
    gb_event_queue_deinit(&queue);
}

static void pass_heartbeats(gb_test *t, gb_event_queue *queue, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        stage(queue, GB_EVENT_HEARTBEAT, i);
    }
    gb_event_queue_publish(queue);
    for (uint64_t i = 0; i < count; i++) {
        const gb_event *event;
        expect_ok(gb_event_queue_next(queue, &event));
        expect_uint(event->count, i);
        gb_event_pool_put(queue->pool, t->allocator, event);
    }
}

GB_TEST(queue, heartbeats_need_no_new_memory_and_a_burst_leaves_little_behind)
{
    gb_event_pool pool = {0};
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, &pool, 1000, SIZE_MAX / 2, NULL));
    pass_heartbeats(t, &queue, 500);
    expect_true(t->counted.blocks < 20);
    uint64_t allocations = t->counted.count;
    for (int round = 0; round < 100; round++) {
        pass_heartbeats(t, &queue, 15);
    }
    expect_uint(t->counted.count, allocations);
    gb_event_queue_deinit(&queue);
    gb_event_pool_clear(&pool, t->allocator);
}

GB_TEST(queue, events_without_memory_count_as_lag)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 10, 100000, NULL));
    stage(&queue, GB_EVENT_EXCHANGE, 1);
    gb_failing_allocator_exhaust(&t->counted, 0);
    stage(&queue, GB_EVENT_EXCHANGE, 2);
    stage(&queue, GB_EVENT_EXCHANGE, 3);
    gb_failing_allocator_relax(&t->counted);
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 1);
    expect_next(t, &queue, GB_EVENT_LAGGED, 2);
    expect_empty(t, &queue);
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, who_came_to_the_lag_before_the_members_were_up_to_date_is_told_again)
{
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 1, 100000, NULL));
    stage(&queue, GB_EVENT_EXCHANGE, 1);
    stage(&queue, GB_EVENT_EXCHANGE, 2);
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 1);
    expect_next(t, &queue, GB_EVENT_LAGGED, 1);
    gb_event_queue_settle(&queue, true, 0);
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_LAGGED, 0);
    gb_event_queue_settle(&queue, true, 0);
    gb_event_queue_publish(&queue);
    expect_empty(t, &queue);

    /* Whoever comes to it afterwards finds all: once is enough. */
    stage(&queue, GB_EVENT_EXCHANGE, 3);
    stage(&queue, GB_EVENT_EXCHANGE, 4);
    gb_event_queue_settle(&queue, true, 0);
    gb_event_queue_publish(&queue);
    expect_next(t, &queue, GB_EVENT_EXCHANGE, 3);
    expect_next(t, &queue, GB_EVENT_LAGGED, 1);
    expect_empty(t, &queue);
    gb_event_queue_deinit(&queue);
}

#define SENT 50000

static void *produce(void *argument)
{
    gb_event_queue *queue = argument;
    for (uint64_t i = 1; i <= SENT; i++) {
        stage(queue, GB_EVENT_EXCHANGE, i);
        if (i % 3 == 0) {
            gb_event_queue_publish(queue);
        }
    }
    stage(queue, GB_EVENT_LEFT, 0);
    gb_event_queue_publish(queue);
    return NULL;
}

/* Nothing is lost uncounted, nothing comes twice or in the wrong order, no wake-up is missed. */
GB_TEST(queue, two_threads_agree_on_every_event)
{
    static gb_event_queue queue;
    const gb_allocator *allocator = gb_allocator_default();
    expect_ok(gb_event_queue_init(&queue, allocator, NULL, 64, 1000000, NULL));
    pthread_t thread;
    expect_int(pthread_create(&thread, NULL, produce, &queue), 0);
    uint64_t seen = 0;
    uint64_t last = 0;
    bool is_over = false;
    while (!is_over) {
        const gb_event *event;
        if (gb_event_queue_next(&queue, &event) != GB_OK) {
            struct pollfd at = {.fd = queue.read_fd, .events = POLLIN};
            expect_int(poll(&at, 1, (int)KIT_PATIENCE_MS), 1);
            continue;
        }
        if (event->kind == GB_EVENT_EXCHANGE) {
            expect_true(event->count > last);
            last = event->count;
            seen++;
        } else if (event->kind == GB_EVENT_LAGGED) {
            seen += event->count;
        } else {
            is_over = true;
        }
        gb_queued_event_release(allocator, event);
    }
    (void)pthread_join(thread, NULL);
    expect_uint(seen, SENT);
    gb_event_queue_deinit(&queue);
}

GB_TEST(queue, events_of_calls_have_bounds_of_their_own)
{
    static uint8_t bytes[GB_VALUE_SIZE_MAX];
    const uint32_t fitting = GB_CALL_BYTES_MAX / sizeof bytes;
    gb_event_queue queue;
    expect_ok(gb_event_queue_init(&queue, t->allocator, NULL, 1, 100000, NULL));
    const gb_event answer = {.kind = GB_EVENT_ANSWER, .payload = {bytes, sizeof bytes}};
    for (uint32_t i = 0; i <= fitting; i++) {
        expect_true(gb_event_queue_stage(&queue, &answer));
    }
    stage(&queue, GB_EVENT_USER, 1);
    stage(&queue, GB_EVENT_TICK, 2); /* the calls have not taken its room */
    expect_false(gb_event_queue_stage(&queue, &(gb_event){.kind = GB_EVENT_CALL}));
    stage(&queue, GB_EVENT_USER, 3);
    stage(&queue, GB_EVENT_CALL_CANCELLED, 4);
    stage(&queue, GB_EVENT_CALL_DONE, 5);
    gb_event_queue_publish(&queue);

    for (uint32_t i = 0; i <= fitting; i++) {
        const gb_event *event;
        expect_ok(gb_event_queue_next(&queue, &event));
        expect_err(event->code, i < fitting ? GB_OK : GB_EANSWER_LOST);
        expect_uint(event->payload.len, i < fitting ? sizeof bytes : 0);
        gb_queued_event_release(t->allocator, event);
    }
    expect_next(t, &queue, GB_EVENT_USER, 1);
    expect_next(t, &queue, GB_EVENT_TICK, 2);
    expect_dropped_user_events(t, &queue, 1);
    expect_next(t, &queue, GB_EVENT_CALL_CANCELLED, 4);
    expect_next(t, &queue, GB_EVENT_CALL_DONE, 5);
    expect_empty(t, &queue);
    expect_true(gb_event_queue_stage(&queue, &(gb_event){.kind = GB_EVENT_CALL}));
    gb_event_queue_deinit(&queue);
}
