/* SPDX-License-Identifier: Apache-2.0 */
/* allocated.c: a library for LD_PRELOAD that prints the bytes that glibc's malloc has handed out,
 * at each SIGRTMIN. Preload libc.so.6 and libstdc++.so.6 too, so that they replace mimalloc. */
#include <malloc.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static sem_t requests;

/* mallinfo2 takes locks, so a signal handler cannot call it. */
static void on_signal(int number)
{
    (void)number;
    (void)sem_post(&requests);
}

static void *answer_requests(void *unused)
{
    for (;;) {
        if (sem_wait(&requests) == 0) {
            const struct mallinfo2 heap = mallinfo2();
            (void)dprintf(STDERR_FILENO, "allocated %zu bytes\n", heap.uordblks + heap.hblkhd);
        }
    }
    return unused;
}

__attribute__((constructor)) static void start(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    sigset_t all;
    sigset_t former;
    pthread_t thread;
    /* The thread must take none of the program's signals. */
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &former);
    if (sem_init(&requests, 0, 0) != 0 || sigaction(SIGRTMIN, &action, NULL) != 0 ||
        pthread_create(&thread, NULL, answer_requests, NULL) != 0) {
        abort();
    }
    (void)pthread_sigmask(SIG_SETMASK, &former, NULL);
}
