/* SPDX-License-Identifier: Apache-2.0 */
/* fork.c: the set of owned descriptors, and the fork handlers that close them in the child.
 *
 * The child only calls close. It shares the epoll set, the sockets and the file lock with its
 * parent, so epoll_ctl, shutdown or flock would act on the parent's node. vfork and posix_spawn run
 * no handlers; there, close-on-exec does the job. */
#include "runtime/loop/fork.h"

#include "platform/assert.h"
#include "runtime/loop/os.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <unistd.h>

/* Linux's default for fs.nr_open. Only the pages of the set that are in use take memory. */
#define DESCRIPTORS_MAX (1 << 20)
/* A stuck disk must not keep the host from forking. The child may then keep that one file. */
#define POSTPONE_SECONDS_MAX 2
/* A debugger may keep the child stopped. */
#define CHILD_WAIT_MS 1000
/* A loop's epoll set and rings take three. The rest is for what other threads open meanwhile. */
#define RING_CANDIDATES_MAX 16

static unsigned fork_depth; /* changes only while a child has a single thread */
static pthread_once_t once = PTHREAD_ONCE_INIT;
/* Loops open one at a time, so that none takes another's ring for its own. */
static pthread_mutex_t opening_loop = PTHREAD_MUTEX_INITIALIZER;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* of all that follows */
static pthread_cond_t may_fork = PTHREAD_COND_INITIALIZER;
static const gb_fork_hooks *fork_hooks;
static unsigned postponed_count;
static unsigned owned_count;
static int farewell[2];  /* during a fork: a pipe that the child closes last, or -1 */
static int cancel_state; /* during a fork: that of the forking thread before it */
static uint64_t owned[DESCRIPTORS_MAX / 64];

/* ---- The set -------------------------------------------------------------------------------- */

static bool is_owned(int fd)
{
    return (owned[fd / 64] >> (fd % 64) & 1) != 0;
}

static void mark_locked(int fd, bool should_own)
{
    if (fd >= 0 && fd < DESCRIPTORS_MAX && is_owned(fd) != should_own) {
        owned[fd / 64] ^= UINT64_C(1) << (fd % 64);
        owned_count = should_own ? owned_count + 1 : owned_count - 1;
    }
}

static void mark(int fd, bool should_own)
{
    int code = errno;
    (void)pthread_mutex_lock(&mutex);
    mark_locked(fd, should_own);
    (void)pthread_mutex_unlock(&mutex);
    errno = code;
}

/* ---- Forking -------------------------------------------------------------------------------- */

static void before_fork(void)
{
    /* fork is no cancellation point, and a thread that ended in these handlers would keep the
     * mutex. */
    int state = 0;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state);
    struct timespec deadline;
    (void)clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += POSTPONE_SECONDS_MAX;
    (void)pthread_mutex_lock(&mutex);
    for (int status = 0; status == 0 && postponed_count > 0;) {
        status = pthread_cond_timedwait(&may_fork, &mutex, &deadline);
    }
    cancel_state = state;
    if (fork_hooks != NULL) {
        fork_hooks->before();
    }
    if (owned_count == 0 || gb_os_pipe(farewell) != 0) {
        farewell[0] = -1;
    }
}

/* Waits for the child, so that the parent can close a node and reuse its port right after fork. */
static void after_fork_in_parent(void)
{
    int code = errno;
    int state = cancel_state;
    if (fork_hooks != NULL) {
        fork_hooks->after_in_parent();
    }
    struct pollfd end = {.fd = farewell[0], .events = POLLIN};
    if (end.fd >= 0) {
        (void)close(farewell[1]);
        mark_locked(end.fd, true); /* another thread may fork during the wait */
    }
    (void)pthread_mutex_unlock(&mutex);
    if (end.fd >= 0) {
        for (int tries = 0; tries < 8 && poll(&end, 1, CHILD_WAIT_MS) < 0; tries++) {
        }
        (void)gb_fd_close(end.fd);
    }
    (void)pthread_setcancelstate(state, &state);
    errno = code;
}

static void after_fork_in_child(void)
{
    fork_depth++;
    if (fork_hooks != NULL) {
        fork_hooks->after_in_child();
    }
    for (int fd = 0; owned_count > 0; fd++) {
        if (is_owned(fd)) {
            mark_locked(fd, false);
            (void)close(fd);
        }
    }
    if (farewell[0] >= 0) {
        (void)close(farewell[0]);
        (void)close(farewell[1]);
    }
    /* These are about threads of the parent. */
    opening_loop = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    postponed_count = 0;
    may_fork = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
    (void)pthread_mutex_unlock(&mutex);
    (void)pthread_setcancelstate(cancel_state, &cancel_state);
}

static void install_handlers(void)
{
    (void)pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child);
}

void gb_fork_postpone(void)
{
    int code = errno;
    (void)pthread_once(&once, install_handlers);
    (void)pthread_mutex_lock(&mutex);
    postponed_count++;
    (void)pthread_mutex_unlock(&mutex);
    errno = code;
}

void gb_fork_allow(void)
{
    int code = errno;
    (void)pthread_mutex_lock(&mutex);
    if (--postponed_count == 0) {
        (void)pthread_cond_broadcast(&may_fork);
    }
    (void)pthread_mutex_unlock(&mutex);
    errno = code;
}

unsigned gb_fork_depth(void)
{
    return fork_depth;
}

void gb_fork_set_hooks(const gb_fork_hooks *hooks)
{
    (void)pthread_once(&once, install_handlers);
    (void)pthread_mutex_lock(&mutex);
    GB_ASSERT(fork_hooks == NULL || fork_hooks == hooks);
    fork_hooks = hooks;
    (void)pthread_mutex_unlock(&mutex);
}

/* ---- Descriptors ---------------------------------------------------------------------------- */

int gb_fd_own(int fd)
{
    mark(fd, true);
    return fd;
}

void gb_fd_disown(int fd)
{
    mark(fd, false);
}

static int own_and_allow(int fd)
{
    mark(fd, true);
    gb_fork_allow();
    return fd;
}

int gb_fd_open(int directory, const char *path, int flags)
{
    gb_fork_postpone();
    return own_and_allow(openat(directory, path, flags, 0600));
}

int gb_fd_socket(int family, int type)
{
    gb_fork_postpone();
    return own_and_allow(gb_os_socket(family, type));
}

int gb_fd_accept(int listener, struct sockaddr_storage *address)
{
    gb_fork_postpone();
    return own_and_allow(gb_os_accept(listener, address));
}

int gb_fd_duplicate(int fd)
{
    gb_fork_postpone();
    return own_and_allow(fcntl(fd, F_DUPFD_CLOEXEC, 3));
}

int gb_fd_raise(int fd)
{
    /* The last of Linux's first descriptor table. Growing that takes milliseconds with threads. */
    const int high = 63;
    gb_fork_postpone();
    int copy = own_and_allow(fcntl(fd, F_DUPFD_CLOEXEC, high));
    if (copy < 0) {
        return fd;
    }
    (void)gb_fd_close(fd);
    return copy;
}

int gb_fd_close(int fd)
{
    gb_fork_postpone();
    mark(fd, false);
    int status = close(fd);
    gb_fork_allow();
    return status;
}

/* ---- libuv ---------------------------------------------------------------------------------- */

/* Release 1.49 and later opens its second ring only on request. */
static int rings_per_loop(void)
{
    unsigned version = uv_version();
    if (version < 0x012d00) {
        return 0;
    }
    return version < 0x013100 ? 2 : 1;
}

/* Finds the numbers that the next descriptors of the process will get, and returns their count. */
static int find_free_numbers(int numbers[RING_CANDIDATES_MAX])
{
    numbers[0] = gb_os_spare_descriptor();
    if (numbers[0] < 0) {
        return 0;
    }
    int count = 1;
    for (; count < RING_CANDIDATES_MAX; count++) {
        numbers[count] = fcntl(numbers[0], F_DUPFD_CLOEXEC, numbers[count - 1] + 1);
        if (numbers[count] < 0) {
            break;
        }
        (void)close(numbers[count]);
    }
    (void)close(numbers[0]);
    return count;
}

/* A loop's rings are those under numbers that were free just before it opened. If another thread
 * frees a number at that moment, a ring may be missed. That is harmless, since it holds no port or
 * lock. Closing a ring of the host is not, so none is taken if there are too many. */
static gb_uv_rings find_rings(const int *numbers, int count)
{
    gb_uv_rings rings = {0};
    for (int i = 0; i < count; i++) {
        if (!gb_os_is_io_uring(numbers[i])) {
            continue;
        }
        if (rings.count == rings_per_loop()) {
            return (gb_uv_rings){0};
        }
        rings.fds[rings.count++] = numbers[i];
    }
    return rings;
}

/* libuv has an accessor only for the first. The other fields are part of its stable ABI. */
static void mark_loop(const uv_loop_t *loop, const gb_uv_rings *rings, bool should_own)
{
    const int fds[] = {uv_backend_fd(loop),    loop->async_io_watcher.fd, loop->async_wfd,
                       loop->signal_pipefd[0], loop->signal_pipefd[1],    loop->emfile_fd};
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        mark(fds[i], should_own);
    }
    for (int i = 0; i < rings->count; i++) {
        mark(rings->fds[i], should_own);
    }
}

static void mark_stream(const uv_handle_t *stream, bool should_own)
{
    uv_os_fd_t fd;
    if (uv_fileno(stream, &fd) == 0) {
        mark(fd, should_own);
    }
}

int gb_uv_loop_init(uv_loop_t *loop, gb_uv_rings *rings)
{
    gb_fork_postpone();
    (void)pthread_mutex_lock(&opening_loop);
    int numbers[RING_CANDIDATES_MAX];
    int count = rings_per_loop() > 0 ? find_free_numbers(numbers) : 0;
    int status = uv_loop_init(loop);
    if (status == 0) {
        *rings = find_rings(numbers, count);
        mark_loop(loop, rings, true);
    }
    (void)pthread_mutex_unlock(&opening_loop);
    gb_fork_allow();
    return status;
}

int gb_uv_loop_close(uv_loop_t *loop, const gb_uv_rings *rings)
{
    gb_fork_postpone();
    mark_loop(loop, rings, false);
    int status = uv_loop_close(loop);
    gb_fork_allow();
    return status;
}

int gb_uv_tcp_init(uv_loop_t *loop, uv_tcp_t *tcp, unsigned family)
{
    gb_fork_postpone();
    int status = uv_tcp_init_ex(loop, tcp, family);
    if (status == 0) {
        mark_stream((uv_handle_t *)tcp, true);
    }
    (void)own_and_allow(loop->emfile_fd); /* a loop's first stream opens it */
    return status;
}

int gb_uv_pipe_init(uv_loop_t *loop, uv_pipe_t *stream)
{
    gb_fork_postpone();
    int status = uv_pipe_init(loop, stream, 0);
    (void)own_and_allow(loop->emfile_fd);
    return status;
}

int gb_uv_tcp_connect(uv_connect_t *request, uv_tcp_t *tcp, const struct sockaddr *address,
                      uv_connect_cb done)
{
    gb_fork_postpone();
    int status = uv_tcp_connect(request, tcp, address, done);
    mark_stream((uv_handle_t *)tcp, true);
    gb_fork_allow();
    return status;
}

void gb_uv_stream_close(uv_handle_t *stream, uv_close_cb done)
{
    gb_fork_postpone();
    mark_stream(stream, false);
    uv_close(stream, done);
    gb_fork_allow();
}
