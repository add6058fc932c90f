/* SPDX-License-Identifier: Apache-2.0 */
/* worker.c: hands jobs to a thread, and their completion back to the loop. */
#include "runtime/loop/worker.h"

static void *worker_run(void *argument)
{
    gb_worker *worker = argument;
    for (;;) {
        uv_sem_wait(&worker->wake);
        if (!atomic_load(&worker->has_job)) {
            return NULL;
        }
        worker->hooks->run(worker->user);
        atomic_store(&worker->has_job, false);
        (void)uv_async_send(&worker->finished);
    }
}

/* The thread is idle, so this waits only for it to return. */
static void worker_join(gb_worker *worker)
{
    uv_sem_post(&worker->wake);
    (void)pthread_join(worker->thread, NULL);
    uv_sem_destroy(&worker->wake);
}

static void on_closed(uv_handle_t *handle)
{
    gb_worker *worker = handle->data;
    worker->is_running = false;
    worker->hooks->stopped(worker->user);
}

static void worker_close(gb_worker *worker)
{
    worker_join(worker);
    uv_close((uv_handle_t *)&worker->finished, on_closed);
}

static void on_finished(uv_async_t *finished)
{
    gb_worker *worker = finished->data;
    if (!worker->is_busy || atomic_load(&worker->has_job)) {
        return;
    }
    worker->is_busy = false;
    if (worker->should_stop) {
        worker_close(worker);
    }
    worker->hooks->done(worker->user);
}

int gb_worker_start(gb_worker *worker, gb_loop *loop, const gb_worker_hooks *hooks, void *user)
{
    GB_ASSERT_ON_LOOP(loop);
    worker->hooks = hooks;
    worker->user = user;
    int status = uv_sem_init(&worker->wake, 0);
    if (status != 0) {
        return status;
    }
    /* The thread inherits the signal mask of the loop's thread. */
    status = -pthread_create(&worker->thread, NULL, worker_run, worker);
    if (status != 0) {
        uv_sem_destroy(&worker->wake);
        return status;
    }
    status = uv_async_init(&loop->uv, &worker->finished, on_finished);
    if (status != 0) {
        worker_join(worker);
        return status;
    }
    worker->finished.data = worker;
    worker->is_running = true;
    return 0;
}

void gb_worker_submit(gb_worker *worker)
{
    GB_ASSERT(worker->is_running && !worker->is_busy && !worker->should_stop);
    worker->is_busy = true;
    atomic_store(&worker->has_job, true);
    uv_sem_post(&worker->wake);
}

void gb_worker_stop(gb_worker *worker)
{
    if (!worker->is_running || worker->should_stop) {
        return;
    }
    worker->should_stop = true;
    if (!worker->is_busy) {
        worker_close(worker);
    }
}
