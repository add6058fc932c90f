/* SPDX-License-Identifier: Apache-2.0 */
/* turns.c: a library for LD_PRELOAD that prints the long turns of libuv's event loops. A turn is
 * the CPU time of a loop's thread between two waits, so it excludes the time of other processes. */
#include <dlfcn.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#define PRINTED_US_MIN 1000

static _Thread_local bool is_loop;
static _Thread_local long turn_begin_us;

static long thread_time_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* Marks the thread, because the HTTP server and Dispatch also wait with epoll. */
int uv_run(void *loop, int mode)
{
    int (*next)(void *, int) = dlsym(RTLD_NEXT, "uv_run");
    is_loop = true;
    turn_begin_us = thread_time_us();
    int result = next(loop, mode);
    is_loop = false;
    return result;
}

int epoll_pwait(int epfd, struct epoll_event *events, int maxevents, int timeout,
                const sigset_t *ss)
{
    static _Thread_local int (*next)(int, struct epoll_event *, int, int, const sigset_t *);
    if (next == NULL) {
        next = dlsym(RTLD_NEXT, "epoll_pwait");
    }
    if (is_loop) {
        long now_us = thread_time_us();
        if (now_us - turn_begin_us >= PRINTED_US_MIN) {
            (void)dprintf(STDERR_FILENO, "loop turn us=%ld\n", now_us - turn_begin_us);
        }
        turn_begin_us = now_us;
    }
    return next(epfd, events, maxevents, timeout, ss);
}

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    return epoll_pwait(epfd, events, maxevents, timeout, NULL);
}
