/* SPDX-License-Identifier: Apache-2.0 */
/* worker.h: a thread that does blocking work for the loop, one job at a time.
 *
 * It replaces libuv's thread pool. That pool lives as long as the process, and libuv joins its
 * threads in exit(), which crashes a child after fork. */
#ifndef GB_TRANSPORT_LOOP_WORKER_H
#define GB_TRANSPORT_LOOP_WORKER_H

#include "runtime/loop/loop.h"

typedef struct gb_worker_hooks {
    /* Does the job, on the worker's thread. */
    void (*run)(void *user);
    /* The job has ended. Called on the loop's thread. */
    void (*done)(void *user);
    /* The thread has ended and the worker may be freed. Called on the loop's thread. */
    void (*stopped)(void *user);
} gb_worker_hooks;

/* A zeroed worker counts as stopped. All functions are for the loop's thread. */
typedef struct gb_worker {
    const gb_worker_hooks *hooks;
    void *user;
    pthread_t thread;
    uv_sem_t wake;
    uv_async_t finished;
    atomic_bool has_job; /* from gb_worker_submit until `run` has returned */
    bool is_busy;        /* from gb_worker_submit until `done` is called */
    bool is_running;     /* from gb_worker_start until `stopped` is called */
    bool should_stop;
} gb_worker;

/* Borrows `hooks`. Returns 0 or -errno. */
int gb_worker_start(gb_worker *worker, gb_loop *loop, const gb_worker_hooks *hooks, void *user);
/* Runs one job. The worker must be running, and not busy or stopping. */
void gb_worker_submit(gb_worker *worker);
/* Stops the worker after its current job. Does nothing if it is not running. */
void gb_worker_stop(gb_worker *worker);

#endif
