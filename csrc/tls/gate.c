/* SPDX-License-Identifier: Apache-2.0 */
/* gate.c: counts the threads that are inside OpenSSL, and keeps new ones out during a fork and
 * after OpenSSL's cleanup. */
#ifndef GB_WITHOUT_TLS

#include "tls/gate.h"

#include <openssl/crypto.h>
#include <stdatomic.h>

#include "platform/assert.h"
#include "runtime/loop/cancel.h"
#include "runtime/loop/fork.h"
#include "runtime/loop/loop.h"

/* A thread that is stuck inside, perhaps in an allocator of the host, must not hang the host. */
#define FORK_WAIT_US 2000000
#define CLEANUP_WAIT_US 10000000
#define WAIT_STEP_NS 100000

typedef enum gate_state {
    GATE_OPEN,
    GATE_FORKING, /* threads wait until the fork is over */
    GATE_SHUT,    /* for good */
} gate_state;

typedef struct gate_visit {
    unsigned depth;
    int cancel_state; /* before the outermost gb_tls_enter */
    bool has_entered; /* ever, so OpenSSL may have state for this thread */
    bool is_forking;  /* the host's own fork handlers may enter, for instance to close a client */
} gate_visit;

static pthread_once_t hooks_once = PTHREAD_ONCE_INIT;
static pthread_once_t openssl_once = PTHREAD_ONCE_INIT;
static _Atomic gate_state gate = GATE_OPEN;
/* A thread counts itself before it reads `gate`, and a waiter sets `gate` before it reads this. */
static atomic_uint inside_count;
static atomic_uint fork_count; /* distinguishes one long fork from many short ones */
static _Thread_local gate_visit own_visit;

/* ---- Forks and the cleanup ------------------------------------------------------------------- */

/* A signal handler may fork or exit while its own thread is inside. */
static unsigned own_count(void)
{
    return own_visit.depth > 0 ? 1 : 0;
}

static void sleep_briefly(void)
{
    GB_DEFER_CANCEL();
    (void)nanosleep(&(struct timespec){.tv_nsec = WAIT_STEP_NS}, NULL);
}

static void wait_for_other_threads(gb_time_us limit_us)
{
    gb_time_us deadline = gb_now() + limit_us;
    while (atomic_load(&inside_count) > own_count() && gb_now() < deadline) {
        sleep_briefly();
    }
}

static void change_gate(gate_state from, gate_state to)
{
    (void)atomic_compare_exchange_strong(&gate, &from, to);
}

/* A fork handler of the host may wait for a lock whose holder waits for this thread. So a fork that
 * takes too long loses its protection. */
static void wait_for_fork(void)
{
    unsigned fork_no = atomic_load(&fork_count);
    gb_time_us deadline = gb_now() + FORK_WAIT_US;
    while (atomic_load(&gate) == GATE_FORKING && atomic_load(&fork_count) == fork_no) {
        if (gb_now() >= deadline) {
            change_gate(GATE_FORKING, GATE_OPEN);
            return;
        }
        sleep_briefly();
    }
}

static void pause_for_fork(void)
{
    own_visit.is_forking = true;
    (void)atomic_fetch_add(&fork_count, 1);
    change_gate(GATE_OPEN, GATE_FORKING);
    wait_for_other_threads(FORK_WAIT_US);
}

static void resume_in_parent(void)
{
    own_visit.is_forking = false;
    change_gate(GATE_FORKING, GATE_OPEN);
}

static void resume_in_child(void)
{
    own_visit.is_forking = false;
    atomic_store(&inside_count, own_count());
    change_gate(GATE_FORKING, GATE_OPEN);
}

static void install_hooks(void)
{
    static const gb_fork_hooks hooks = {
        .before = pause_for_fork,
        .after_in_parent = resume_in_parent,
        .after_in_child = resume_in_child,
    };
    gb_fork_set_hooks(&hooks);
}

/* OpenSSL 4 has no exit handler. */
#if OPENSSL_VERSION_MAJOR < 4
static void shut_for_cleanup(void)
{
    atomic_store(&gate, GATE_SHUT);
    wait_for_other_threads(CLEANUP_WAIT_US);
}
#endif

/* Without OpenSSL's exit handler, a member can still leave from any exit handler of the host. But
 * only the first user of OpenSSL can turn it off. */
static void start_openssl(void)
{
    uint64_t options = OPENSSL_INIT_NO_ATEXIT;
#ifdef GB_STATIC_PROGRAM
    /* The host's openssl.cnf may name modules. They would bring a second libc into the process,
     * which crashes unless it is the same release. system_policy.c reads that file instead. */
    options |= OPENSSL_INIT_NO_LOAD_CONFIG;
#endif
    bool is_usable = OPENSSL_init_crypto(options, NULL) == 1;
#if OPENSSL_VERSION_MAJOR < 4
    is_usable = is_usable && OPENSSL_atexit(shut_for_cleanup) == 1;
#endif
    if (!is_usable) {
        atomic_store(&gate, GATE_SHUT);
    }
}

/* ---- Entering and leaving -------------------------------------------------------------------- */

static bool count_in(void)
{
    for (;;) {
        (void)atomic_fetch_add(&inside_count, 1);
        gate_state seen = atomic_load(&gate);
        if (seen == GATE_OPEN || (seen == GATE_FORKING && own_visit.is_forking)) {
            return true;
        }
        (void)atomic_fetch_sub(&inside_count, 1);
        if (seen == GATE_SHUT) {
            return false;
        }
        wait_for_fork();
    }
}

bool gb_tls_enter(void)
{
    gate_visit *visit = &own_visit;
    if (visit->depth > 0) {
        visit->depth++;
        return true;
    }
    if (!visit->has_entered) {
        gb_os_keep_loaded();
        (void)pthread_once(&hooks_once, install_hooks);
    }
    if (!count_in()) {
        return false;
    }
    visit->depth = 1;
    visit->cancel_state = gb_cancel_disable();
    if (!visit->has_entered) {
        visit->has_entered = true;
        (void)pthread_once(&openssl_once, start_openssl);
        if (atomic_load(&gate) == GATE_SHUT) {
            gb_tls_leave();
            return false;
        }
    }
    return true;
}

void gb_tls_leave(void)
{
    gate_visit *visit = &own_visit;
    GB_ASSERT(visit->depth > 0);
    visit->depth--;
    if (visit->depth == 0) {
        unsigned count = atomic_fetch_sub(&inside_count, 1);
        GB_ASSERT(count > 0);
        gb_cancel_restore(&visit->cancel_state);
    }
}

void gb_tls_end_thread(void)
{
    GB_ASSERT(own_visit.depth == 0);
    if (own_visit.has_entered && gb_tls_enter()) {
        OPENSSL_thread_stop();
        gb_tls_leave();
    }
}

#endif
