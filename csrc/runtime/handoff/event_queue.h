/* SPDX-License-Identifier: Apache-2.0 */
/* event_queue.h: the events that wait for the host: one producer (the loop), one consumer, no
 * locks.
 *
 * Happy path: the loop stages events during a turn and publishes them at its end; the host sees the
 * descriptor readable and takes one after the other. Where the host is too slow, events are dropped
 * and one GB_EVENT_LAGGED stands in their place; until the host has come to it, everything that may
 * be dropped is, so that what it reads anew after that event misses nothing. */
#ifndef GB_TRANSPORT_HANDOFF_EVENT_QUEUE_H
#define GB_TRANSPORT_HANDOFF_EVENT_QUEUE_H

#include "runtime/handoff/poller.h"

#include <stdatomic.h>

typedef struct gb_queued_event gb_queued_event;

/* What a quiet node's host takes between two ticks: an event for each link at most. */
#define GB_EVENT_POOL_SIZE 16

/* GB_EVENT_PROBLEM that may wait for the host. */
#define GB_PROBLEM_EVENTS_MAX 256

/* Memory of small events that were given back, so that heartbeats need no allocation. Any thread
 * may use it. It is not part of the queue, because events outlive that. Zeroed, it is empty. */
typedef struct gb_event_pool {
    _Atomic(gb_queued_event *) kept[GB_EVENT_POOL_SIZE];
} gb_event_pool;

/* As gb_queued_event_release, but the memory stays here if it suits and there is room. */
void gb_event_pool_put(gb_event_pool *pool, const gb_allocator *allocator, const gb_event *event);
/* Frees what is kept. */
void gb_event_pool_clear(gb_event_pool *pool, const gb_allocator *allocator);

/* Events of calls that wait, and the bytes of their payloads. */
typedef struct gb_call_backlog {
    _Atomic uint32_t count;
    _Atomic size_t size;
} gb_call_backlog;

typedef struct gb_event_queue {
    const gb_allocator *allocator;
    gb_event_pool *pool;
    uint32_t count_max;
    size_t size_max;
    gb_poll_entry *entry; /* where the host waits for many nodes; NULL: for a descriptor */
    int read_fd;          /* -1: none */
    int write_fd;         /* the same as read_fd where there is eventfd */
    /* producer */
    gb_queued_event *staged;        /* newest first */
    gb_queued_event *oldest_staged; /* valid while `staged` is not NULL */
    gb_queued_event *spare;         /* for GB_EVENT_LAGGED: it needs no memory when it is needed */
    uint64_t uncounted;             /* dropped, and no memory even to say so */
    bool is_urgent;                 /* something staged is for at once */
    bool has_dropped;               /* since the last gb_event_queue_settle */
    /* both */
    _Atomic(gb_queued_event *) published; /* newest first */
    _Atomic uint32_t count;
    _Atomic size_t size;
    _Atomic uint32_t state_count; /* of `count`, those that report values or members */
    /* Calls are not in `count` and `size`, so that they cannot displace a detector's events. */
    gb_call_backlog incoming; /* calls of others */
    gb_call_backlog outcomes; /* of own calls; GB_CALLS_MAX and the members bound their count */
    gb_call_backlog problems; /* apart too, so that a lag does not cost the log a problem */
    _Atomic uint64_t lag;     /* dropped since the GB_EVENT_LAGGED that waits; 0: none waits */
    /* The same for dropped user events, whose notice holds nothing back. */
    _Atomic uint64_t user_lag;
    _Atomic bool is_signalled;
    /* The time of the first urgent event since the consumer last took one; 0: there was none. */
    _Atomic uint64_t unread_since;
    /* consumer */
    gb_queued_event *taken; /* oldest first */
} gb_event_queue;

/* Borrows `allocator`, which must be thread-safe, and `pool`, which may be NULL. Takes `entry`,
 * which is told of urgent events; where it is NULL, a descriptor is opened that is readable then.
 * Errors: GB_EIO (no descriptor).
 */
gb_err gb_event_queue_init(gb_event_queue *queue, const gb_allocator *allocator,
                           gb_event_pool *pool, uint32_t count_max, size_t size_max,
                           gb_poll_entry *entry);
/* Frees what waits. Events that were taken stay valid. */
void gb_event_queue_deinit(gb_event_queue *queue);

/* Producer: copy `event` (its records are referenced). Never fails: what finds no room or memory is
 * counted as lag, except for a node's few last words and what clients depend on.
 * false: a client's event found no room even so; the caller should close that client. Or a
 * GB_EVENT_CALL found none, and the caller should answer it. node.h has the bounds for calls.
 * Or a GB_EVENT_PROBLEM found none, and the caller should offer it again later. */
bool gb_event_queue_stage_from(gb_event_queue *queue, const gb_event *event, bool is_operator);
static inline bool gb_event_queue_stage(gb_event_queue *queue, const gb_event *event)
{
    return gb_event_queue_stage_from(queue, event, false);
}
/* Producer: let the consumer see what was staged. That somebody was heard wakes nobody: a detector
 * judges when it hears GB_EVENT_TICK, and has the rest before it then. */
void gb_event_queue_publish(gb_event_queue *queue);
/* Producer: whoever reads members anew from now on finds all that was staged or dropped;
 * `was_behind`: not before. A consumer that took GB_EVENT_LAGGED too early for that is given
 * another one. */
void gb_event_queue_settle(gb_event_queue *queue, bool was_behind, uint64_t time_us);
/* Producer: no further request fits. Operators have room that other clients cannot fill. */
bool gb_event_queue_is_crowded(const gb_event_queue *queue, bool is_operator);
/* Producer: the consumer has taken every event about values and members, and none was dropped. */
bool gb_event_queue_is_caught_up(const gb_event_queue *queue);

/* Consumer. Errors: GB_EAGAIN. */
gb_err gb_event_queue_next(gb_event_queue *queue, const gb_event **out);
/* Any thread, also after the queue has gone. */
void gb_queued_event_release(const gb_allocator *allocator, const gb_event *event);

#endif
