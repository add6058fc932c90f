/* SPDX-License-Identifier: Apache-2.0 */
/* loop.h: the thread, its libuv loop, and what the files of this layer share of them.
 *
 * A turn of the loop: timers, then reads and posted commands of all nodes, then each node that has
 * work is flushed once, so that what is told to one link leaves as one write. */
#ifndef GB_TRANSPORT_LOOP_LOOP_H
#define GB_TRANSPORT_LOOP_LOOP_H

#include <goferbroke/node.h>

#include "platform/assert.h"
#include "platform/heap.h"
#include "platform/limits.h"
#include "platform/list.h"
#include "runtime/loop/fork.h"
#include "runtime/loop/os.h"
#include "runtime/loop/timer.h"

#include <stdatomic.h>
#include <time.h>
#include <uv.h>

/* Work that the loop runs on its thread. Each node embeds one. */
typedef struct gb_loop_task {
    /* Called after gb_loop_post. */
    void (*process)(struct gb_loop_task *task);
    /* Called once for each time that the task is found in loop->dirty. */
    void (*flush)(struct gb_loop_task *task);
    struct gb_loop_task *posted_next;
    atomic_bool is_posted;
    gb_list_node dirty; /* loop thread only */
} gb_loop_task;

/* Lets the folders above the loop maintain the state that they keep in it. */
typedef struct gb_loop_hooks {
    /* Called in each turn, before the loop flushes its tasks and polls. */
    void (*prepare)(gb_loop *loop);
    /* The loop is stopping. Returns true if background threads still keep it running. */
    bool (*stop)(gb_loop *loop);
    /* The last thing that the loop's thread does for its nodes. May be NULL. */
    void (*end_thread)(void);
    /* Called before the loop is freed, also if it failed to start. */
    void (*deinit)(gb_loop *loop);
} gb_loop_hooks;

struct gb_loop {
    const gb_allocator *allocator;
    const gb_loop_hooks *hooks;
    uv_loop_t uv;
    gb_uv_rings rings;
    uv_async_t async;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_timer_t timer;
    pthread_t thread;
    pid_t process_id;
    unsigned fork_depth;
    /* the loop's thread alone */
    gb_heap timers;
    size_t timer_count;
    uint64_t armed_ms; /* what the uv timer is set to; UINT64_MAX: nothing */
    uint64_t turn_no;
    gb_list dirty;       /* nodes with work */
    gb_list resuming;    /* connections that may read again in the next turn */
    gb_list handshaking; /* TLS handshakes that wait for their share of a turn */
    gb_list starting;    /* dials that wait to begin their TLS handshake, newest first */
    uint32_t overtaken;  /* steps of `handshaking` since the last of those began */
    gb_list names;       /* that were asked for; dns.c */
    uint32_t name_count;
    gb_list names_due; /* of them, those to be looked up */
    uint32_t lookup_count;
    /* any thread */
    _Atomic(gb_loop_task *) posted; /* nodes with commands, newest first */
    atomic_bool should_stop;
    pthread_mutex_t mutex; /* of what follows; `changed` tells */
    pthread_cond_t changed;
    uint32_t node_count;
    bool has_ended;       /* the thread has nothing more to do */
    bool is_held_up;      /* it would have, but for names that are still being looked up */
    bool is_left_alone;   /* nobody waits for the thread: it frees the loop */
    gb_node *shells;      /* all memory of nodes; lives as long as the loop */
    gb_node *free_shells; /* reused: a late gb_node_record_release needs only what never changes */
    /* one read at a time: a handler is done with it before the next begins */
    uint8_t read_buffer[GB_READ_SIZE];
    /* Shared by all TLS connections; net/guard_tls.c. Both are empty until one needs them. */
    gb_out decrypted;
    gb_out encrypted;
};

/* Loop-only functions begin with it. */
#define GB_ASSERT_ON_LOOP(loop) GB_ASSERT(pthread_equal(pthread_self(), (loop)->thread))

/* This clock keeps running while the machine is suspended, so that TTLs expire on time. To the
 * engine and the failure detector, a suspend looks like any other pause of the process. */
static inline gb_time_us gb_now(void)
{
    struct timespec now;
    (void)clock_gettime(GB_OS_CLOCK, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* Creates a loop and starts its thread. Borrows `allocator` and `hooks` until the loop is freed.
 * Errors: as gb_loop_open. */
gb_err gb_loop_start(const gb_allocator *allocator, const gb_loop_hooks *hooks, gb_loop **out,
                     gb_err_info *info);
/* Whether the loop belongs to a parent of this process. It makes a system call, so it also knows
 * that in a fork handler of the host, and after a fork that ran no handlers. */
bool gb_loop_is_inherited(const gb_loop *loop);
/* Starts a thread that takes none of the host's signals. Returns 0 or an errno. */
int gb_thread_start(pthread_t *thread, void *(*run)(void *user), void *user);
/* Any thread: let the loop look at what `task` has been given. */
void gb_loop_post(gb_loop *loop, gb_loop_task *task);

#endif
