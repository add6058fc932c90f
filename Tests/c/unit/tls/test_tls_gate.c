/* SPDX-License-Identifier: Apache-2.0 */
/* The gate to OpenSSL, beside a fork handler of the host. */
#include <pthread.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

#include "kit/kit.h"
#include "tls/gate.h"

#ifndef GB_WITHOUT_TLS

static pthread_mutex_t host_lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_bool is_lock_held;
static atomic_bool is_fork_waiting;

static void lock_for_fork(void)
{
    atomic_store(&is_fork_waiting, true);
    (void)pthread_mutex_lock(&host_lock);
}

static void unlock_after_fork(void)
{
    atomic_store(&is_fork_waiting, false);
    (void)pthread_mutex_unlock(&host_lock);
}

/* A handler that is registered before the library's runs after it. */
__attribute__((constructor)) static void register_host_handlers(void)
{
    (void)pthread_atfork(lock_for_fork, unlock_after_fork, unlock_after_fork);
}

static void wait_until(const atomic_bool *condition)
{
    while (!atomic_load(condition)) {
        (void)usleep(1000);
    }
}

static bool pass_gate(void)
{
    bool has_entered = gb_tls_enter();
    if (has_entered) {
        gb_tls_leave();
    }
    return has_entered;
}

static void *pass_gate_with_lock(void *has_passed)
{
    (void)pthread_mutex_lock(&host_lock);
    atomic_store(&is_lock_held, true);
    wait_until(&is_fork_waiting);
    *(bool *)has_passed = pass_gate();
    (void)pthread_mutex_unlock(&host_lock);
    return NULL;
}

GB_TEST(tls_gate, a_fork_that_waits_for_a_lock_of_the_host_lets_its_holder_in)
{
    expect_true(pass_gate());
    pthread_t holder;
    bool has_passed = false;
    expect_int(pthread_create(&holder, NULL, pass_gate_with_lock, &has_passed), 0);
    wait_until(&is_lock_held);
    unsigned former_alarm = alarm(KIT_PATIENCE_S);
    pid_t child = fork();
    if (child == 0) {
        _exit(0);
    }
    (void)alarm(former_alarm);
    expect_int(waitpid(child, NULL, 0), child);
    expect_int(pthread_join(holder, NULL), 0);
    expect_true(has_passed);
}

#endif
