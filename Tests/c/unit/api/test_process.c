/* SPDX-License-Identifier: Apache-2.0 */
/* test_process.c: the library in a process that closes stdin, forks, or has few descriptors. */
#include "kit/kit.h"

#include "runtime/loop/fork.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <goferbroke/config.h>
#include <pthread.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define TIMEOUT_US KIT_PATIENCE_US

static void expect_success(gb_test *t, pid_t child)
{
    int status = -1;
    expect_int(waitpid(child, &status, 0), child);
    expect_int(status, 0);
}

/* libuv keeps state for the life of a process, so these tests need a new one. Returns true in that
 * process. In the original one it runs the test there, checks the result and returns false. */
static bool is_fresh_process(gb_test *t)
{
    if (getenv("GB_TEST_FRESH_PROCESS") != NULL) {
        return true;
    }
    char name[256];
    (void)snprintf(name, sizeof name, "%s.%s", t->suite, t->name);
    /* After fork, the leak check would report the memory of threads that the child lacks. */
    char marker[] = "GB_TEST_FRESH_PROCESS=1";
    char sanitizer[] = "ASAN_OPTIONS=detect_leaks=0";
    char program[4096] = "";
    expect_true(readlink("/proc/self/exe", program, sizeof program - 1) > 0);
    /* The kernel cannot start a program for another processor by itself. */
    char *words[] = {getenv("GB_TEST_EMULATOR"), program, name, NULL};
    char **arguments = words[0] != NULL ? words : words + 1;
    char *environment[] = {marker, sanitizer, NULL};
    /* Its summary line would be mistaken for that of the whole program. */
    posix_spawn_file_actions_t actions;
    expect_int(posix_spawn_file_actions_init(&actions), 0);
    expect_int(posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0),
               0);
    pid_t child = 0;
    int status = posix_spawnp(&child, arguments[0], &actions, NULL, arguments, environment);
    (void)posix_spawn_file_actions_destroy(&actions);
    expect_int(status, 0);
    expect_success(t, child);
    return false;
}

static void join_two_nodes(kit *k)
{
    gb_test *t = k->t;
    gb_node *a = kit_join(k, "a", 0);
    gb_node *b = kit_join(k, "b", gb_node_port(a));
    kit_wait_members(k, b, GB_STATUS_ALIVE, 2);
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
}

GB_TEST(process, a_loop_works_without_standard_descriptors)
{
    if (!is_fresh_process(t)) {
        return;
    }
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        (void)close(fd);
    }
    kit k;
    kit_open(&k, t);
    join_two_nodes(&k);
    char byte = 0;
    expect_true(read(STDIN_FILENO, &byte, 1) < 0 && errno == EBADF);
    expect_true(write(STDOUT_FILENO, &byte, 1) < 0 && errno == EBADF);
    kit_close(&k);
}

GB_TEST(process, stdin_may_be_closed_while_a_loop_runs)
{
    if (!is_fresh_process(t)) {
        return;
    }
    kit k;
    kit_open(&k, t);
    gb_node *a = kit_join(&k, "a", 0);
    gb_node_options options = kit_options("b");
    gb_endpoint seed = {"127.0.0.1", gb_node_port(a)};
    options.seeds = &seed;
    options.seed_count = 1;
    gb_node *b = kit_node(&k, &options);
    /* The next descriptor is one that libuv opens for the dial. */
    (void)close(STDIN_FILENO);
    expect_ok(gb_node_join(b));
    kit_wait_members(&k, b, GB_STATUS_ALIVE, 2);
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

static void expect_child_exits(gb_test *t)
{
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        (void)alarm(KIT_PATIENCE_S); /* ends a child that hangs in exit */
        exit(0);
    }
    expect_true(child > 0);
    expect_success(t, child);
}

GB_TEST(process, a_forked_child_may_call_exit)
{
    if (!is_fresh_process(t)) {
        return;
    }
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    options.data_directory = kit_directory(&k);
    gb_node *node = kit_node(&k, &options);
    expect_ok(kit_set(node, "k", "1"));
    expect_ok(gb_node_sync(node, NULL));
    expect_child_exits(t);
    expect_ok(kit_set(node, "k", "2"));
    expect_ok(gb_node_sync(node, NULL));
    expect_ok(gb_node_close(node));
    kit_close(&k);
    expect_child_exits(t);
}

static void *fork_while_cancelled(void *child)
{
    (void)pthread_cancel(pthread_self());
    *(pid_t *)child = fork();
    int state = 0;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state);
    if (*(pid_t *)child == 0) {
        _exit(0);
    }
    return NULL;
}

GB_TEST(process, a_cancelled_thread_may_fork)
{
    if (!is_fresh_process(t)) {
        return;
    }
    (void)alarm(KIT_PATIENCE_S);
    kit k;
    kit_open(&k, t);
    pid_t child = -1;
    pthread_t thread;
    expect_int(pthread_create(&thread, NULL, fork_while_cancelled, &child), 0);
    expect_int(pthread_join(thread, NULL), 0);
    expect_true(child > 0);
    /* Its status is not checked: libuv's own fork handler lets the cancellation end the child. */
    expect_int(waitpid(child, NULL, 0), child);
    join_two_nodes(&k);
    kit_close(&k);
}

enum { DESCRIPTORS_SEEN = 256 };

static int count_descriptors(void)
{
    int count = 0;
    for (int fd = 0; fd < DESCRIPTORS_SEEN; fd++) {
        count += fcntl(fd, F_GETFD) >= 0 ? 1 : 0;
    }
    return count;
}

static void expect_child_has_descriptors(gb_test *t, int count)
{
    pid_t child = fork();
    if (child == 0) {
        _exit(count_descriptors() == count ? 0 : 1);
    }
    expect_true(child > 0);
    expect_success(t, child);
}

/* libuv keeps a pipe for the whole process from its first loop on. */
static int count_descriptors_without_nodes(gb_test *t)
{
    gb_loop *loop = NULL;
    expect_ok(gb_loop_open(NULL, &loop, NULL));
    expect_ok(gb_loop_close(loop));
    return count_descriptors();
}

GB_TEST(process, a_forked_child_has_the_descriptors_of_the_host_and_none_of_a_node)
{
    if (!is_fresh_process(t)) {
        return;
    }
    int count = count_descriptors_without_nodes(t);
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    options.data_directory = kit_directory(&k);
    char path[256];
    (void)snprintf(path, sizeof path, "%s/a.sock", options.data_directory);
    options.client_socket = path;
    options.client_listen.host = "127.0.0.1";
    gb_node *a = kit_node(&k, &options);
    expect_ok(gb_node_join(a));
    gb_node *b = kit_join(&k, "b", gb_node_port(a));
    kit_wait_members(&k, b, GB_STATUS_ALIVE, 2);
    gb_client *client = NULL; /* it needs no thread, so a child may go on using it */
    expect_ok(gb_client_open(path, TIMEOUT_US, &client, NULL));
    expect_child_has_descriptors(t, count + 1);
    gb_client_close(client);

    gb_node *c = kit_join(&k, "c", gb_node_port(a));
    kit_wait_members(&k, c, GB_STATUS_ALIVE, 3);
    expect_ok(gb_node_close(c));
    expect_ok(gb_node_close(b));
    expect_ok(gb_node_close(a));
    kit_close(&k);
    /* The host reuses every number that the nodes had. */
    for (int i = 0; i < 64; i++) {
        expect_true(dup(STDERR_FILENO) >= 0);
    }
    expect_child_has_descriptors(t, count + 64);
}

/* With libuv 1.45 or later, each of these loops has an io_uring. */
GB_TEST(process, a_forked_child_keeps_the_libuv_loops_of_the_host)
{
    if (!is_fresh_process(t)) {
        return;
    }
    int count = count_descriptors_without_nodes(t);
    /* The library's descriptors get numbers on both sides of the host's. */
    int gap = dup(STDERR_FILENO);
    uv_loop_t host;
    expect_int(uv_loop_init(&host), 0);
    expect_int(close(gap), 0);
    int count_with_host = count_descriptors();
    gb_loop *loops[3] = {NULL};
    for (int i = 0; i < 3; i++) {
        expect_ok(gb_loop_open(NULL, &loops[i], NULL));
    }
    expect_ok(gb_loop_close(loops[1]));
    expect_child_has_descriptors(t, count_with_host);
    expect_int(uv_loop_close(&host), 0);
    expect_child_has_descriptors(t, count);
    expect_ok(gb_loop_close(loops[0]));
    expect_ok(gb_loop_close(loops[2]));
}

GB_TEST(process, a_stuck_open_delays_a_fork_only_for_a_while)
{
    if (!is_fresh_process(t)) {
        return;
    }
    gb_fork_postpone();
    expect_child_exits(t);
    gb_fork_allow();
}

typedef struct churn {
    kit *k;
    uint16_t port;
    atomic_bool is_done;
} churn;

static void *join_and_close_nodes(void *argument)
{
    churn *work = argument;
    for (int i = 0; i < 40; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "n%d", i);
        gb_node *node = kit_join(work->k, name, work->port);
        const gb_event *event = NULL;
        bool has_joined = false;
        while (!has_joined && gb_node_event_wait(node, (int)KIT_PATIENCE_MS, &event) == GB_OK) {
            has_joined = event->kind == GB_EVENT_JOINED;
            gb_event_release(node, event);
        }
        (void)gb_node_close(node);
    }
    atomic_store(&work->is_done, true);
    return NULL;
}

GB_TEST(process, a_fork_that_races_with_dials_and_accepts_leaks_nothing)
{
    if (!is_fresh_process(t)) {
        return;
    }
    int count = count_descriptors_without_nodes(t);
    kit k;
    kit_open(&k, t);
    gb_node *a = kit_join(&k, "a", 0);
    churn work = {.k = &k, .port = gb_node_port(a)};
    pthread_t thread;
    expect_int(pthread_create(&thread, NULL, join_and_close_nodes, &work), 0);
    do {
        expect_child_has_descriptors(t, count);
    } while (!atomic_load(&work.is_done));
    expect_int(pthread_join(thread, NULL), 0);
    expect_ok(gb_node_close(a));
    kit_close(&k);
}

/* Runs in a child process: a node with 128 descriptors, until the other end of `pipe` is closed. */
static _Noreturn void run_tight_node(gb_test *t, const char *socket_path, int pipe)
{
    const struct rlimit limit = {128, 128};
    expect_int(setrlimit(RLIMIT_NOFILE, &limit), 0);
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("tight");
    options.client_listen.host = "127.0.0.1";
    options.client_socket = socket_path;
    gb_node *node = kit_node(&k, &options);
    expect_ok(gb_node_join(node));
    uint16_t ports[2] = {gb_node_port(node), gb_node_client_port(node)};
    expect_int(write(pipe, ports, sizeof ports), sizeof ports);
    expect_int(read(pipe, ports, sizeof ports), 0);
    expect_ok(gb_node_close(node));
    kit_close(&k);
    _exit(0);
}

static int connect_silently(gb_test *t, uint16_t port)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    expect_true(fd >= 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    expect_int(connect(fd, (const struct sockaddr *)&address, sizeof address), 0);
    return fd;
}

static bool is_closed_by_peer(int fd)
{
    char byte = 0;
    return recv(fd, &byte, 1, MSG_DONTWAIT) == 0 || errno == ECONNRESET;
}

GB_TEST(process, the_operator_and_new_members_get_in_under_a_low_descriptor_limit)
{
    enum { CROWD = 130 };
    if (!is_fresh_process(t)) {
        return;
    }
    kit k = {.t = t};
    char folder[] = "/tmp/gb-test-XXXXXX";
    expect_not_null(mkdtemp(folder));
    char path[64];
    (void)snprintf(path, sizeof path, "%s/a.sock", folder);
    int pair[2];
    expect_int(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    pid_t child = fork();
    if (child == 0) {
        (void)close(pair[0]);
        run_tight_node(t, path, pair[1]);
    }
    (void)close(pair[1]);
    uint16_t ports[2];
    expect_int(read(pair[0], ports, sizeof ports), sizeof ports);

    char address[32];
    (void)snprintf(address, sizeof address, "127.0.0.1:%u", (unsigned)ports[1]);
    gb_client *clients[CROWD] = {NULL};
    int count = 0;
    while (count < CROWD && gb_client_open(address, TIMEOUT_US, &clients[count], NULL) == GB_OK) {
        count++;
    }
    expect_int(count, 24); /* a quarter of 128, less 8 places for the socket */
    int silent[CROWD];
    for (int i = 0; i < CROWD; i++) {
        silent[i] = connect_silently(t, ports[0]);
    }

    gb_client *operator_client = NULL;
    expect_ok(gb_client_open(path, TIMEOUT_US, &operator_client, NULL));
    kit_open(&k, t);
    gb_node *joiner = kit_join(&k, "new", ports[0]);
    kit_wait_members(&k, joiner, GB_STATUS_ALIVE, 2);
    /* Without a bound, only as many would be gone as the joiner needed room for. */
    int open_count = 0;
    for (int i = 0; i < CROWD; i++) {
        open_count += is_closed_by_peer(silent[i]) ? 0 : 1;
        (void)close(silent[i]);
        gb_client_close(clients[i]);
    }
    expect_true(open_count <= 32);
    gb_client_close(operator_client);
    expect_ok(gb_node_close(joiner));
    kit_close(&k);
    (void)close(pair[0]);
    expect_success(t, child);
    expect_int(rmdir(folder), 0);
}
