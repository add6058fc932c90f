/* SPDX-License-Identifier: Apache-2.0 */
/* loop.c: the thread and its turns. */
#include "runtime/loop/loop.h"

#include "platform/alloc.h"
#include "platform/err_info.h"
#include "runtime/loop/cancel.h"
#include "runtime/loop/descriptors.h"
#include "runtime/loop/os.h"
#include "runtime/loop/fork.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#define TIMER_SLACK_MS 64
/* Of a loop, and of what libuv has once in a process: its signal pipe. */
#define DESCRIPTORS_NEEDED 12

/* ---- Timers --------------------------------------------------------------------------------- */

static void loop_fire(gb_loop *loop)
{
    gb_time_us now = gb_now();
    /* As many as there are now: one that sets itself anew for at once waits for the next turn. */
    for (size_t left = loop->timers.count; left > 0; left--) {
        gb_heap_node *node = gb_heap_pop(&loop->timers, now);
        if (node == NULL) {
            return;
        }
        gb_timer *timer = GB_CONTAINER_OF(node, gb_timer, node);
        timer->fire(timer, now);
    }
}

static void on_timer(uv_timer_t *timer)
{
    gb_loop *loop = timer->data;
    loop->armed_ms = UINT64_MAX;
    loop_fire(loop);
}

/* What is far enough away may come a little later, with others: nodes of one loop then wake it
 * together. Milliseconds from `now_ms` on, at most an eighth more and at most TIMER_SLACK_MS. */
static uint64_t loop_join(uint64_t at_ms, uint64_t now_ms)
{
    uint64_t grain = TIMER_SLACK_MS;
    while (at_ms < now_ms + 8 * grain && grain > 1) {
        grain /= 2;
    }
    return (at_ms + grain - 1) / grain * grain;
}

/* Set the one uv timer to the nearest deadline; its milliseconds are rounded up, so that it never
 * comes early. */
static void loop_arm(gb_loop *loop)
{
    uint64_t wanted = UINT64_MAX;
    const gb_heap_node *first = gb_heap_min(&loop->timers);
    if (first != NULL) {
        wanted = first->key / 1000 + (first->key % 1000 != 0 ? 1 : 0);
    }
    if (!gb_list_is_empty(&loop->dirty) || !gb_list_is_empty(&loop->resuming) ||
        !gb_list_is_empty(&loop->handshaking) || !gb_list_is_empty(&loop->starting)) {
        wanted = 0;
    }
    /* libuv's clock stops during a suspend, so its timer only gets a delay, never a deadline. After
     * a resume, the first turn finds the deadline overdue and sets the timer again. */
    uint64_t now_ms = gb_now() / 1000;
    if (wanted <= now_ms) {
        wanted = 0;
    }
    if (wanted != 0 && wanted != UINT64_MAX) {
        wanted = loop_join(wanted, now_ms);
    }
    if (wanted == loop->armed_ms) {
        return;
    }
    loop->armed_ms = wanted;
    if (wanted == UINT64_MAX) {
        (void)uv_timer_stop(&loop->timer);
        return;
    }
    uv_update_time(&loop->uv);
    (void)uv_timer_start(&loop->timer, on_timer, wanted > now_ms ? wanted - now_ms : 0, 0);
}

/* ---- Turns ---------------------------------------------------------------------------------- */

static void loop_flush(gb_loop *loop)
{
    /* Those that are dirty now; who becomes so meanwhile comes in the next turn. */
    gb_list batch;
    gb_list_init(&batch);
    for (gb_list_node *node; (node = gb_list_pop_front(&loop->dirty)) != NULL;) {
        gb_list_push_back(&batch, node);
    }
    for (gb_list_node *node; (node = gb_list_pop_front(&batch)) != NULL;) {
        gb_loop_task *task = GB_CONTAINER_OF(node, gb_loop_task, dirty);
        task->flush(task);
    }
}

static void on_prepare(uv_prepare_t *prepare)
{
    gb_loop *loop = prepare->data;
    loop->hooks->prepare(loop);
    loop_flush(loop);
    loop_arm(loop);
}

static void on_check(uv_check_t *check)
{
    loop_flush(check->data);
}

static void loop_close_handles(gb_loop *loop)
{
    uv_handle_t *handles[] = {(uv_handle_t *)&loop->async, (uv_handle_t *)&loop->prepare,
                              (uv_handle_t *)&loop->check, (uv_handle_t *)&loop->timer};
    for (size_t i = 0; i < sizeof handles / sizeof handles[0]; i++) {
        if (!uv_is_closing(handles[i])) {
            uv_close(handles[i], NULL);
        }
    }
}

static void on_async(uv_async_t *async)
{
    gb_loop *loop = async->data;
    gb_loop_task *task = atomic_exchange(&loop->posted, NULL);
    while (task != NULL) {
        gb_loop_task *next = task->posted_next;
        /* From here on it can be posted again. */
        atomic_store(&task->is_posted, false);
        task->process(task);
        task = next;
    }
    if (atomic_load(&loop->should_stop)) {
        loop_close_handles(loop);
        if (loop->hooks->stop(loop)) {
            (void)pthread_mutex_lock(&loop->mutex);
            loop->is_held_up = true;
            (void)pthread_cond_broadcast(&loop->changed);
            (void)pthread_mutex_unlock(&loop->mutex);
        }
    }
}

void gb_loop_post(gb_loop *loop, gb_loop_task *task)
{
    if (atomic_exchange(&task->is_posted, true)) {
        return;
    }
    gb_loop_task *first = atomic_load(&loop->posted);
    do {
        task->posted_next = first;
    } while (!atomic_compare_exchange_weak(&loop->posted, &first, task));
    GB_DEFER_CANCEL();
    (void)uv_async_send(&loop->async);
}

static void loop_free(gb_loop *loop);

/* Once the thread has nothing more to do. */
static void loop_deinit(gb_loop *loop)
{
    int status = gb_uv_loop_close(&loop->uv, &loop->rings);
    GB_ASSERT(status == 0);
    loop_free(loop);
}

static void *loop_run(void *argument)
{
    gb_loop *loop = argument;
    (void)uv_run(&loop->uv, UV_RUN_DEFAULT);
    if (loop->hooks->end_thread != NULL) {
        loop->hooks->end_thread();
    }
    (void)pthread_mutex_lock(&loop->mutex);
    loop->has_ended = true;
    bool is_left_alone = loop->is_left_alone;
    (void)pthread_cond_broadcast(&loop->changed);
    (void)pthread_mutex_unlock(&loop->mutex);
    if (is_left_alone) {
        loop_deinit(loop);
    }
    return NULL;
}

/* ---- Life ----------------------------------------------------------------------------------- */

static int loop_open_handles(gb_loop *loop)
{
    int status = uv_async_init(&loop->uv, &loop->async, on_async);
    if (status != 0) {
        return status;
    }
    /* These cannot fail. */
    (void)uv_prepare_init(&loop->uv, &loop->prepare);
    (void)uv_check_init(&loop->uv, &loop->check);
    (void)uv_timer_init(&loop->uv, &loop->timer);
    loop->async.data = loop;
    loop->prepare.data = loop;
    loop->check.data = loop;
    loop->timer.data = loop;
    (void)uv_prepare_start(&loop->prepare, on_prepare);
    (void)uv_check_start(&loop->check, on_check);
    return 0;
}

/* With all signals blocked: they are the host's, and a write to a closed socket must not raise
 * SIGPIPE. But for those that a thread causes itself: a host's handler may tell where. Threads that
 * the loop starts inherit the mask. */
int gb_thread_start(pthread_t *thread, void *(*run)(void *user), void *user)
{
    static const int own[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT};
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        (void)sigdelset(&all, own[i]);
    }
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int status = pthread_create(thread, NULL, run, user);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return status;
}

/* Where libuv has no descriptor for what all loops share it ends the process. 0, or an
 * errno. */
static int check_resources(void)
{
    int descriptors[DESCRIPTORS_NEEDED];
    int count = 0;
    gb_fork_postpone();
    while (count < DESCRIPTORS_NEEDED && (descriptors[count] = gb_os_spare_descriptor()) >= 0) {
        count++;
    }
    int code = count < DESCRIPTORS_NEEDED ? errno : 0;
    for (int i = 0; i < count; i++) {
        (void)close(descriptors[i]);
    }
    gb_fork_allow();
    return code;
}

static void loop_free(gb_loop *loop)
{
    loop->hooks->deinit(loop);
    gb_heap_deinit(&loop->timers);
    gb_out_deinit(&loop->decrypted);
    gb_out_deinit(&loop->encrypted);
    (void)pthread_cond_destroy(&loop->changed);
    (void)pthread_mutex_destroy(&loop->mutex);
    gb_free(loop->allocator, loop);
}

gb_err gb_loop_start(const gb_allocator *allocator, const gb_loop_hooks *hooks, gb_loop **out,
                     gb_err_info *info)
{
    GB_DEFER_CANCEL();
    gb_os_keep_loaded();
    gb_fd_guard_standard();
    int code = check_resources();
    if (code != 0) {
        return gb_err_info_set(info, GB_EIO, -code, "open loop: %s", uv_strerror(-code));
    }
    gb_loop *loop = gb_alloc_zeroed(allocator, sizeof *loop);
    if (loop == NULL) {
        return gb_err_info_set(info, GB_ENOMEM, 0, "open loop: out of memory");
    }
    loop->allocator = allocator;
    loop->hooks = hooks;
    gb_out_init(&loop->decrypted, allocator);
    gb_out_init(&loop->encrypted, allocator);
    loop->process_id = getpid();
    loop->fork_depth = gb_fork_depth();
    loop->armed_ms = UINT64_MAX;
    gb_heap_init(&loop->timers, allocator);
    gb_list_init(&loop->dirty);
    gb_list_init(&loop->resuming);
    gb_list_init(&loop->handshaking);
    gb_list_init(&loop->starting);
    gb_list_init(&loop->names);
    gb_list_init(&loop->names_due);
    (void)pthread_mutex_init(&loop->mutex, NULL);
    (void)pthread_cond_init(&loop->changed, NULL);

    int status = gb_uv_loop_init(&loop->uv, &loop->rings);
    if (status != 0) {
        loop_free(loop);
        return gb_err_info_set(info, status == UV_ENOMEM ? GB_ENOMEM : GB_EIO, status,
                               "open loop: %s", uv_strerror(status));
    }
    status = loop_open_handles(loop);
    if (status == 0) {
        status = -gb_thread_start(&loop->thread, loop_run, loop);
        if (status == 0) {
            *out = loop;
            return GB_OK;
        }
        loop_close_handles(loop);
        (void)uv_run(&loop->uv, UV_RUN_DEFAULT);
    }
    (void)gb_uv_loop_close(&loop->uv, &loop->rings);
    loop_free(loop);
    return gb_err_info_set(info, GB_EIO, status, "open loop: %s",
                           status == UV_EAGAIN
                               ? "cannot start a thread: the limit on threads is reached"
                               : uv_strerror(status));
}

bool gb_loop_is_inherited(const gb_loop *loop)
{
    /* The id alone could be the same again, in a grandchild or in another PID namespace. */
    return loop->fork_depth != gb_fork_depth() || loop->process_id != getpid();
}

gb_err gb_loop_close(gb_loop *loop)
{
    GB_DEFER_CANCEL();
    if (loop == NULL || gb_loop_is_inherited(loop)) {
        return GB_OK;
    }
    if (pthread_equal(pthread_self(), loop->thread)) {
        return GB_EBUSY;
    }
    (void)pthread_mutex_lock(&loop->mutex);
    bool is_busy = loop->node_count > 0;
    (void)pthread_mutex_unlock(&loop->mutex);
    if (is_busy) {
        return GB_EBUSY;
    }
    pthread_t thread = loop->thread;
    bool may_leave = loop->allocator == gb_allocator_default();
    atomic_store(&loop->should_stop, true);
    (void)uv_async_send(&loop->async);
    (void)pthread_mutex_lock(&loop->mutex);
    while (!loop->has_ended && !(loop->is_held_up && may_leave)) {
        (void)pthread_cond_wait(&loop->changed, &loop->mutex);
    }
    bool has_ended = loop->has_ended;
    loop->is_left_alone = !has_ended;
    (void)pthread_mutex_unlock(&loop->mutex);
    if (!has_ended) {
        (void)pthread_detach(thread);
        return GB_OK;
    }
    (void)pthread_join(thread, NULL);
    loop_deinit(loop);
    return GB_OK;
}
