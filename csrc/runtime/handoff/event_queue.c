/* SPDX-License-Identifier: Apache-2.0 */
/* event_queue.c: events from the loop to the host. */
#include "runtime/handoff/event_queue.h"

#include <goferbroke/messaging.h>

#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/list.h"
#include "runtime/loop/cancel.h"
#include "state/record.h"
#include "runtime/loop/os.h"
#include "runtime/loop/fork.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

struct gb_queued_event {
    gb_event event; /* what the host holds */
    gb_queued_event *next;
    size_t size;     /* counted against size_max */
    size_t capacity; /* of the allocation */
    uint8_t bytes[];
};

/* ---- The descriptor ------------------------------------------------------------------------- */

static gb_err queue_open_descriptor(gb_event_queue *queue)
{
    gb_fork_postpone();
    int status = gb_os_wakeup_open(&queue->read_fd, &queue->write_fd);
    if (status == 0) {
        (void)gb_fd_own(queue->read_fd);
        (void)gb_fd_own(queue->write_fd);
    }
    gb_fork_allow();
    return status == 0 ? GB_OK : GB_EIO;
}

/* A write of 8 bytes suits an eventfd and a pipe alike. A full pipe is readable already. */
static void queue_signal(gb_event_queue *queue)
{
    if (queue->entry != NULL) {
        gb_poll_entry_tell(queue->entry);
        return;
    }
    if (atomic_exchange(&queue->is_signalled, true)) {
        return;
    }
    GB_DEFER_CANCEL();
    const uint64_t one = 1;
    ssize_t written;
    do {
        written = write(queue->write_fd, &one, sizeof one);
    } while (written < 0 && errno == EINTR);
}

static void queue_clear_signal(gb_event_queue *queue)
{
    if (queue->entry != NULL) {
        return; /* it was when the node was returned */
    }
    GB_DEFER_CANCEL();
    uint64_t values[8]; /* a pipe keeps each write, where an eventfd adds them up */
    ssize_t got;
    do {
        got = read(queue->read_fd, values, sizeof values);
    } while (got < 0 && errno == EINTR);
    atomic_store(&queue->is_signalled, false);
}

/* ---- Life ----------------------------------------------------------------------------------- */

gb_err gb_event_queue_init(gb_event_queue *queue, const gb_allocator *allocator,
                           gb_event_pool *pool, uint32_t count_max, size_t size_max,
                           gb_poll_entry *entry)
{
    memset(queue, 0, sizeof *queue);
    queue->allocator = allocator;
    queue->pool = pool;
    queue->count_max = count_max;
    queue->size_max = size_max;
    atomic_init(&queue->published, NULL);
    atomic_init(&queue->count, 0);
    atomic_init(&queue->size, 0);
    atomic_init(&queue->lag, 0);
    atomic_init(&queue->user_lag, 0);
    atomic_init(&queue->is_signalled, false);
    queue->entry = entry;
    queue->read_fd = -1;
    return entry != NULL ? GB_OK : queue_open_descriptor(queue);
}

static void free_chain(const gb_allocator *allocator, gb_queued_event *queued)
{
    while (queued != NULL) {
        gb_queued_event *next = queued->next;
        gb_queued_event_release(allocator, &queued->event);
        queued = next;
    }
}

void gb_event_queue_deinit(gb_event_queue *queue)
{
    free_chain(queue->allocator, queue->staged);
    free_chain(queue->allocator, queue->spare);
    free_chain(queue->allocator, atomic_load(&queue->published));
    free_chain(queue->allocator, queue->taken);
    if (queue->entry != NULL) {
        gb_poll_entry_close(queue->entry);
        return;
    }
    if (queue->write_fd != queue->read_fd) {
        (void)gb_fd_close(queue->write_fd);
    }
    (void)gb_fd_close(queue->read_fd);
}

void gb_queued_event_release(const gb_allocator *allocator, const gb_event *event)
{
    if (event == NULL) {
        return;
    }
    gb_record_release(allocator, event->record);
    gb_record_release(allocator, event->before);
    gb_free(allocator, (void *)(uintptr_t)event); /* ours; `const` was for the host */
}

/* ---- The pool ------------------------------------------------------------------------------- */

#define KEPT_SIZE_MAX 512

/* Changes of keys come by the thousand: a few kept ones would only add contention. */
static bool suits_pool(const gb_event *event, size_t size)
{
    return event->record == NULL && event->before == NULL && size <= KEPT_SIZE_MAX;
}

void gb_event_pool_put(gb_event_pool *pool, const gb_allocator *allocator, const gb_event *event)
{
    gb_queued_event *queued = (gb_queued_event *)(uintptr_t)event;
    bool suits = event != NULL && suits_pool(event, queued->capacity);
    for (size_t i = 0; suits && i < GB_EVENT_POOL_SIZE; i++) {
        gb_queued_event *there = atomic_load(&pool->kept[i]);
        if (there == NULL && atomic_compare_exchange_strong(&pool->kept[i], &there, queued)) {
            return;
        }
    }
    gb_queued_event_release(allocator, event);
}

static gb_queued_event *pool_take(gb_event_pool *pool)
{
    for (size_t i = 0; pool != NULL && i < GB_EVENT_POOL_SIZE; i++) {
        if (atomic_load(&pool->kept[i]) != NULL) {
            return atomic_exchange(&pool->kept[i], NULL);
        }
    }
    return NULL;
}

void gb_event_pool_clear(gb_event_pool *pool, const gb_allocator *allocator)
{
    for (size_t i = 0; i < GB_EVENT_POOL_SIZE; i++) {
        gb_free(allocator, atomic_exchange(&pool->kept[i], NULL));
    }
}

/* At least `size` bytes for a copy of `event`; NULL: no memory. */
static gb_queued_event *event_memory(gb_event_queue *queue, const gb_event *event, size_t size)
{
    gb_queued_event *queued = suits_pool(event, size) ? pool_take(queue->pool) : NULL;
    if (queued != NULL && queued->capacity >= size) {
        return queued;
    }
    gb_free(queue->allocator, queued);
    queued = gb_alloc(queue->allocator, size);
    if (queued != NULL) {
        queued->capacity = size;
    }
    return queued;
}

/* ---- Producer ------------------------------------------------------------------------------- */

static void copy_slice(gb_slice *slice, uint8_t **at)
{
    if (slice->len > 0) {
        memcpy(*at, slice->base, slice->len);
    }
    slice->base = *at;
    *at += slice->len;
}

static size_t record_size(const gb_record *record)
{
    return record == NULL
               ? 0
               : sizeof *record + record->value_size + record->key_size + record->group_size;
}

static gb_queued_event *event_copy(gb_event_queue *queue, const gb_event *event)
{
    size_t size = sizeof(gb_queued_event) + event->name.len + event->accuser.len + event->text.len +
                  event->host.len + event->payload.len + event->context.len;
    gb_queued_event *queued = event_memory(queue, event, size);
    if (queued == NULL) {
        return NULL;
    }
    queued->event = *event;
    queued->next = NULL;
    queued->size = size + record_size(event->record) + record_size(event->before);
    uint8_t *at = queued->bytes;
    copy_slice(&queued->event.name, &at);
    copy_slice(&queued->event.accuser, &at);
    copy_slice(&queued->event.text, &at);
    copy_slice(&queued->event.host, &at);
    copy_slice(&queued->event.payload, &at);
    copy_slice(&queued->event.context, &at);
    if (event->record != NULL) {
        (void)gb_record_ref(event->record);
    }
    if (event->before != NULL) {
        (void)gb_record_ref(event->before);
    }
    return queued;
}

static bool can_wait(uint32_t kind)
{
    return kind == GB_EVENT_HEARTBEAT || kind == GB_EVENT_ACTIVITY;
}

/* Such a notice waits like the user events that it stands for. */
static bool is_user_gap(const gb_event *event)
{
    return event->kind == GB_EVENT_LAGGED && (event->flags & GB_LAGGED_USER_EVENTS) != 0;
}

/* NULL: not an event of a call or a problem. */
static gb_call_backlog *backlog_of(gb_event_queue *queue, const gb_event *event)
{
    switch (event->kind) {
    case GB_EVENT_LAGGED:
        return is_user_gap(event) ? &queue->incoming : NULL;
    case GB_EVENT_CALL:
    case GB_EVENT_CALL_CANCELLED:
    case GB_EVENT_USER:
        return &queue->incoming;
    case GB_EVENT_ANSWER:
    case GB_EVENT_CALL_DONE:
        return &queue->outcomes;
    case GB_EVENT_PROBLEM:
        return &queue->problems;
    default:
        return NULL;
    }
}

static bool is_about_state(const gb_event *event)
{
    uint32_t kind = event->kind;
    return kind == GB_EVENT_DELTA || kind == GB_EVENT_SHARED || kind == GB_EVENT_MEMBER ||
           (kind == GB_EVENT_LAGGED && !is_user_gap(event));
}

static void queue_push(gb_event_queue *queue, gb_queued_event *queued)
{
    queue->is_urgent = queue->is_urgent || !can_wait(queued->event.kind);
    if (queue->staged == NULL) {
        queue->oldest_staged = queued;
    }
    queued->next = queue->staged;
    queue->staged = queued;
    gb_call_backlog *backlog = backlog_of(queue, &queued->event);
    if (backlog != NULL) {
        atomic_fetch_add(&backlog->count, 1);
        atomic_fetch_add(&backlog->size, queued->event.payload.len);
    } else {
        atomic_fetch_add(&queue->count, 1);
        atomic_fetch_add(&queue->size, queued->size);
    }
    if (is_about_state(&queued->event)) {
        atomic_fetch_add(&queue->state_count, 1);
    }
}

/* A node's few last words: at most some of them in a life, and nobody can read them anew. */
static bool is_last_word(uint32_t kind)
{
    return kind == GB_EVENT_JOINED || kind == GB_EVENT_REJECTED || kind == GB_EVENT_REPLACED ||
           kind == GB_EVENT_LEFT || kind == GB_EVENT_GENERATION;
}

static bool is_of_client(uint32_t kind)
{
    return kind == GB_EVENT_CLIENT_REQUEST || kind == GB_EVENT_CLIENT_CANCEL ||
           kind == GB_EVENT_CLIENT_CLOSED;
}

static bool queue_is_over(const gb_event_queue *queue, size_t factor)
{
    return atomic_load(&queue->count) >= (uint64_t)queue->count_max * factor ||
           atomic_load(&queue->size) >= queue->size_max * factor;
}

bool gb_event_queue_is_crowded(const gb_event_queue *queue, bool is_operator)
{
    return queue_is_over(queue, is_operator ? 3 : 2);
}

bool gb_event_queue_is_caught_up(const gb_event_queue *queue)
{
    return atomic_load(&queue->state_count) == 0 && queue->uncounted == 0;
}

/* A GB_EVENT_LAGGED to be pushed; NULL: no memory. */
static gb_queued_event *queue_take_spare(gb_event_queue *queue, uint64_t time_us)
{
    const gb_event event = {.kind = GB_EVENT_LAGGED, .time_us = time_us};
    gb_queued_event *queued = queue->spare;
    if (queued == NULL) {
        return event_copy(queue, &event);
    }
    queued->event = event;
    queue->spare = NULL;
    return queued;
}

static uint64_t events_in(const gb_event *event)
{
    return is_user_gap(event) ? event->count : 1;
}

/* Adds to the count of a notice that the consumer has not taken yet. false: there is none. */
static bool add_to_notice(_Atomic uint64_t *lag, uint64_t count)
{
    uint64_t before = atomic_load(lag);
    while (before != 0) {
        if (atomic_compare_exchange_weak(lag, &before, before + count)) {
            return true;
        }
    }
    return false;
}

/* Counts `event` as dropped. The notice never has GB_LAGGED_USER_EVENTS. */
static void queue_lag(gb_event_queue *queue, const gb_event *event)
{
    uint64_t count = events_in(event);
    queue->has_dropped = true;
    if (add_to_notice(&queue->lag, count)) {
        return;
    }
    gb_queued_event *queued = queue_take_spare(queue, event->time_us);
    queue->uncounted += count;
    if (queued == NULL) {
        return; /* said as soon as there is memory again */
    }
    atomic_store(&queue->lag, queue->uncounted);
    queue->uncounted = 0;
    queue_push(queue, queued);
}

/* Dropped user events have a notice of their own, because the general one holds back all events of
 * members and values. Only without memory do they use the general one, which has a spare. */
static void queue_user_lag(gb_event_queue *queue, const gb_event *event)
{
    if (add_to_notice(&queue->user_lag, events_in(event))) {
        return;
    }
    const gb_event notice = {.kind = GB_EVENT_LAGGED,
                             .flags = GB_LAGGED_USER_EVENTS,
                             .code = GB_EOVERLOADED,
                             .time_us = event->time_us};
    gb_queued_event *queued = event_copy(queue, &notice);
    if (queued == NULL) {
        queue_lag(queue, event);
        return;
    }
    atomic_store(&queue->user_lag, events_in(event));
    queue_push(queue, queued);
}

static bool stage_call(gb_event_queue *queue, gb_call_backlog *backlog, const gb_event *event)
{
    /* A cancellation is always taken: there is at most one for each call that was. */
    bool is_new =
        event->kind == GB_EVENT_CALL || event->kind == GB_EVENT_USER || is_user_gap(event);
    bool has_room = atomic_load(&backlog->size) + event->payload.len <= GB_CALL_BYTES_MAX &&
                    (!is_new || atomic_load(&backlog->count) < queue->count_max);
    gb_queued_event *queued = has_room ? event_copy(queue, event) : NULL;
    if (queued == NULL && event->kind == GB_EVENT_CALL) {
        return false;
    }
    if (queued == NULL && !is_new) {
        gb_event bare = *event;
        bare.payload = gb_slice_make(NULL, 0);
        bare.code = event->code == GB_OK && event->payload.len > 0 ? GB_EANSWER_LOST : event->code;
        queued = event_copy(queue, &bare);
    }
    if (queued != NULL) {
        queue_push(queue, queued);
    } else if (is_new) {
        queue_user_lag(queue, event);
    } else {
        queue_lag(queue, event);
    }
    return true;
}

static bool stage_problem(gb_event_queue *queue, const gb_event *event)
{
    bool has_room = atomic_load(&queue->problems.count) < GB_PROBLEM_EVENTS_MAX;
    gb_queued_event *queued = has_room ? event_copy(queue, event) : NULL;
    if (queued != NULL) {
        queue_push(queue, queued);
    }
    return queued != NULL;
}

bool gb_event_queue_stage_from(gb_event_queue *queue, const gb_event *event, bool is_operator)
{
    bool is_exempt = is_last_word(event->kind) || event->kind == GB_EVENT_CLIENT_CLOSED;
    if (queue->spare == NULL) {
        const gb_event blank = {.kind = GB_EVENT_LAGGED};
        queue->spare = event_copy(queue, &blank);
    }
    if (event->kind == GB_EVENT_PROBLEM) {
        return stage_problem(queue, event);
    }
    gb_call_backlog *backlog = backlog_of(queue, event);
    if (backlog != NULL) {
        return stage_call(queue, backlog, event);
    }
    if (is_of_client(event->kind)) {
        if (!is_exempt && gb_event_queue_is_crowded(queue, is_operator)) {
            return false;
        }
    } else if (!is_exempt && (atomic_load(&queue->lag) != 0 || queue_is_over(queue, 1))) {
        queue_lag(queue, event);
        return true;
    }
    if (queue->uncounted > 0) {
        queue->uncounted--; /* queue_lag counts itself */
        queue_lag(queue, event);
    }
    gb_queued_event *queued = event_copy(queue, event);
    if (queued == NULL) {
        queue_lag(queue, event);
        return !is_of_client(event->kind);
    }
    queue_push(queue, queued);
    return true;
}

void gb_event_queue_settle(gb_event_queue *queue, bool was_behind, uint64_t time_us)
{
    /* One that still waits is taken after this, and what is read then is all there. */
    if (queue->has_dropped && was_behind && atomic_load(&queue->lag) == 0) {
        gb_queued_event *queued = queue_take_spare(queue, time_us);
        if (queued == NULL) {
            return; /* with the next picture */
        }
        queue_push(queue, queued);
    }
    queue->has_dropped = false;
}

void gb_event_queue_publish(gb_event_queue *queue)
{
    if (queue->staged == NULL) {
        return;
    }
    gb_queued_event *oldest = queue->oldest_staged;
    if (queue->is_urgent && atomic_load(&queue->unread_since) == 0) {
        atomic_store(&queue->unread_since, queue->staged->event.time_us);
    }
    gb_queued_event *published = atomic_load(&queue->published);
    do {
        oldest->next = published;
    } while (!atomic_compare_exchange_weak(&queue->published, &published, queue->staged));
    queue->staged = NULL;
    if (queue->is_urgent) {
        queue->is_urgent = false;
        queue_signal(queue);
    }
}

/* ---- Consumer ------------------------------------------------------------------------------- */

static void queue_take(gb_event_queue *queue)
{
    gb_queued_event *newest = atomic_exchange(&queue->published, NULL);
    while (newest != NULL) {
        gb_queued_event *next = newest->next;
        newest->next = queue->taken;
        queue->taken = newest;
        newest = next;
    }
}

static uint64_t take_lag(gb_event_queue *queue, const gb_event *notice)
{
    if (!is_user_gap(notice)) {
        return atomic_exchange(&queue->lag, 0);
    }
    uint64_t count = atomic_exchange(&queue->user_lag, 0);
    return count < UINT32_MAX ? count : UINT32_MAX; /* hosts add these up */
}

gb_err gb_event_queue_next(gb_event_queue *queue, const gb_event **out)
{
    if (queue->taken == NULL) {
        queue_take(queue);
    }
    if (queue->taken == NULL) {
        /* Nothing: the descriptor shall say so. What comes in between is found by looking again. */
        queue_clear_signal(queue);
        queue_take(queue);
        if (queue->taken == NULL) {
            return GB_EAGAIN;
        }
        queue_signal(queue);
    }
    gb_queued_event *queued = queue->taken;
    queue->taken = queued->next;
    queued->next = NULL;
    atomic_store_explicit(&queue->unread_since, 0, memory_order_relaxed);
    gb_call_backlog *backlog = backlog_of(queue, &queued->event);
    if (backlog != NULL) {
        atomic_fetch_sub(&backlog->count, 1);
        atomic_fetch_sub(&backlog->size, queued->event.payload.len);
    } else {
        atomic_fetch_sub(&queue->count, 1);
        atomic_fetch_sub(&queue->size, queued->size);
    }
    if (is_about_state(&queued->event)) {
        atomic_fetch_sub(&queue->state_count, 1);
    }
    /* One that the engine told carries a count of its own; ours carry 0. */
    if (queued->event.kind == GB_EVENT_LAGGED && queued->event.count == 0) {
        queued->event.count = take_lag(queue, &queued->event);
    }
    *out = &queued->event;
    return GB_OK;
}
