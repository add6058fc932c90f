/* SPDX-License-Identifier: Apache-2.0 */
/* test_dns.c: a name server that takes its time. It is played by a getaddrinfo of this program's
 * own, which the linker prefers to the C library's. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* RTLD_NEXT */
#endif
#include "kit.h"
#include "transport/net/srv.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <resolv.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static sem_t asked;
static sem_t answered;

typedef int (*resolve_fn)(const char *node, const char *service, const struct addrinfo *hints,
                          struct addrinfo **out);

/* While a test holds it, names that begin with "silent" are not answered. */
static pthread_mutex_t silence = PTHREAD_MUTEX_INITIALIZER;
static _Atomic uint32_t silent_count;

static void stay_silent(void)
{
    atomic_fetch_add(&silent_count, 1);
    (void)pthread_mutex_lock(&silence);
    (void)pthread_mutex_unlock(&silence);
}

static bool has_silent(void *count)
{
    return atomic_load(&silent_count) >= *(const uint32_t *)count;
}

/* What "many.test" means. */
static const char *const many[] = {"127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5",
                                   "127.0.0.6", "127.0.0.7", "127.0.0.8", "127.0.0.9"};

static int resolve_many(resolve_fn next, const char *service, const struct addrinfo *hints,
                        struct addrinfo **out)
{
    *out = NULL;
    struct addrinfo **end = out;
    for (size_t i = 0; i < sizeof many / sizeof many[0]; i++) {
        int status = next(many[i], service, hints, end);
        if (status != 0) {
            return status;
        }
        end = &(*end)->ai_next;
    }
    return 0;
}

__attribute__((visibility("default"))) int getaddrinfo(const char *node, const char *service,
                                                       const struct addrinfo *hints,
                                                       struct addrinfo **out)
{
    if (node != NULL && strcmp(node, "slow.invalid") == 0) {
        (void)sem_post(&asked);
        while (sem_wait(&answered) != 0) {
        }
        return EAI_AGAIN;
    }
    resolve_fn next;
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&next, &symbol, sizeof next);
    if (node != NULL && strncmp(node, "silent", 6) == 0) {
        stay_silent();
        return EAI_AGAIN;
    }
    if (node != NULL && strcmp(node, "many.test") == 0) {
        return resolve_many(next, service, hints, out);
    }
    /* "b\u00fccher.test" as it is written in the DNS. */
    bool is_known =
        node != NULL && (strcmp(node, "good.test") == 0 || strcmp(node, "xn--bcher-kva.test") == 0);
    return next(is_known ? "127.0.0.1" : node, service, hints, out);
}

GB_TEST(dns, a_loop_ends_without_waiting_for_the_name_server)
{
    (void)sem_init(&asked, 0, 0);
    (void)sem_init(&answered, 0, 0);
    gb_loop *loop;
    gb_err_info info;
    expect_ok(gb_loop_open(NULL, &loop, &info));
    gb_node_options options = kit_options("a");
    gb_endpoint seed = {"slow.invalid", 1};
    options.seeds = &seed;
    options.seed_count = 1;
    gb_node *node;
    expect_ok(gb_node_open(loop, &options, &node, &info));
    expect_ok(gb_node_join(node));
    while (sem_wait(&asked) != 0) {
    }
    expect_ok(gb_node_close(node));
    expect_ok(gb_loop_close(loop)); /* nobody has answered yet */
    (void)sem_post(&answered);
}

/* ---- SRV records ----------------------------------------------------------------------------- */

/* What the name server says of "_shop._tcp.test". */
static uint8_t srv_answer[512];
static size_t srv_size;

static void put(const void *bytes, size_t size)
{
    memcpy(srv_answer + srv_size, bytes, size);
    srv_size += size;
}

static void answer_begin(uint8_t record_count)
{
    srv_size = 0;
    const uint8_t header[12] = {0, 1, 0x81, 0x80, 0, 1, 0, record_count};
    put(header, sizeof header);
    put("\5_shop\4_tcp\4test\0\0\41\0\1", 21);
}

/* The name of the record points at that of the question. */
static void answer_add(uint16_t priority, uint16_t weight, uint16_t port, const char *label)
{
    uint8_t size = (uint8_t)strlen(label);
    const uint8_t fixed[] = {0xc0,
                             12,
                             0,
                             33,
                             0,
                             1,
                             0,
                             0,
                             0,
                             9,
                             0,
                             (uint8_t)(size + 8),
                             (uint8_t)(priority >> 8),
                             (uint8_t)priority,
                             (uint8_t)(weight >> 8),
                             (uint8_t)weight,
                             (uint8_t)(port >> 8),
                             (uint8_t)port,
                             size};
    put(fixed, sizeof fixed);
    put(label, (size_t)size + 1);
}

__attribute__((visibility("default"))) int res_nquery(res_state state, const char *name, int class,
                                                      int type, unsigned char *answer, int size)
{
    (void)class;
    if (strncmp(name, "_silent", 7) == 0) {
        stay_silent();
        state->res_h_errno = TRY_AGAIN;
        return -1;
    }
    if (strcmp(name, "_shop._tcp.test") != 0 || type != 33 || (size_t)size < srv_size) {
        state->res_h_errno = HOST_NOT_FOUND;
        return -1;
    }
    memcpy(answer, srv_answer, srv_size);
    return (int)srv_size;
}

GB_TEST(dns, records_of_a_service_come_in_their_order_and_any_bytes_are_safe)
{
    gb_srv_record records[GB_DIAL_ADDRESSES_MAX];
    answer_begin(4);
    answer_add(2, 0, 8001, "later");
    answer_add(1, 5, 8002, "second");
    answer_add(1, 9, 8003, "first");
    answer_add(0, 0, 8004, ""); /* the root: nowhere */
    expect_uint(gb_srv_read(srv_answer, srv_size, records), 3);
    expect_true(strcmp(records[0].host, "first") == 0 && records[0].port == 8003);
    expect_true(strcmp(records[1].host, "second") == 0 && strcmp(records[2].host, "later") == 0);
    for (size_t size = 0; size < srv_size; size++) {
        uint8_t *copy = malloc(size + 1); /* so that a sanitizer sees its end */
        memcpy(copy, srv_answer, size);
        expect_true(gb_srv_read(copy, size, records) <= 3);
        free(copy);
    }
    answer_begin(40);
    for (uint16_t i = 0; i < 20; i++) {
        answer_add((uint16_t)(20 - i), 0, 1, "x");
    }
    expect_uint(gb_srv_read(srv_answer, srv_size, records), GB_DIAL_ADDRESSES_MAX);
    expect_uint(records[0].priority, 1);
}

GB_TEST(dns, a_node_joins_through_the_records_of_a_service)
{
    kit k;
    kit_open(&k, t);
    gb_node *first = kit_join(&k, "a", 0);
    answer_begin(1);
    answer_add(1, 1, gb_node_port(first), "localhost");
    gb_node_options options = kit_options("b");
    gb_endpoint seed = {"_shop._tcp.test", 1};
    options.seeds = &seed;
    options.seed_count = 1;
    gb_node *second = kit_node(&k, &options);
    expect_ok(gb_node_join(second));
    kit_wait_members(&k, second, GB_STATUS_ALIVE, 2);
    expect_ok(gb_node_close(second));
    expect_ok(gb_node_close(first));
    kit_close(&k);
}

/* ---- Names without an answer ------------------------------------------------------------------
 */

static gb_node *join_seeds(kit *k, gb_node_options options, const gb_endpoint *seeds,
                           uint32_t seed_count)
{
    gb_test *t = k->t;
    options.seeds = seeds;
    options.seed_count = seed_count;
    gb_node *node = kit_node(k, &options);
    expect_ok(gb_node_join(node));
    return node;
}

GB_TEST(dns, a_seed_is_found_beside_others_whose_names_are_never_answered)
{
    kit k;
    kit_open(&k, t);
    gb_node *first = kit_join(&k, "a", 0);
    uint16_t port = gb_node_port(first);
    const gb_endpoint seeds[] = {{"silent1.test", 1},       {"silent2.test", 1},
                                 {"silent3.test", 1},       {"_silent1._tcp.test", 1},
                                 {"_silent2._tcp.test", 1}, {"good.test", port}};
    (void)pthread_mutex_lock(&silence);
    gb_node *second = join_seeds(&k, kit_options("b"), seeds, 6);
    kit_wait_members(&k, second, GB_STATUS_ALIVE, 2);
    expect_ok(gb_node_close(second));
    expect_ok(gb_node_close(first));
    (void)pthread_mutex_unlock(&silence);
    kit_close(&k);
}

GB_TEST(dns, localhost_is_found_when_no_name_is_answered_any_more)
{
    enum { SILENT = 2 * GB_LOOKUPS_MAX };
    kit k;
    kit_open(&k, t);
    gb_node *first = kit_join(&k, "a", 0);
    char names[SILENT][16];
    gb_endpoint seeds[SILENT + 1];
    for (int i = 0; i < SILENT; i++) {
        (void)snprintf(names[i], sizeof names[i], "silent%d.test", i);
        seeds[i] = (gb_endpoint){names[i], 1};
    }
    seeds[SILENT] = (gb_endpoint){"localhost", gb_node_port(first)};
    (void)pthread_mutex_lock(&silence);
    gb_node *second = join_seeds(&k, kit_options("b"), seeds, SILENT + 1);
    kit_wait_members(&k, second, GB_STATUS_ALIVE, 2);
    expect_ok(gb_node_close(second));
    expect_ok(gb_node_close(first));
    (void)pthread_mutex_unlock(&silence);
    kit_close(&k);
}

static bool file_has_grown(void *path)
{
    struct stat at;
    return stat(path, &at) == 0 && at.st_size > 100;
}

/* On several loops: libuv's threads are the process's. */
GB_TEST(dns, values_reach_the_disk_while_names_are_not_answered)
{
    kit k;
    kit_open(&k, t);
    kit other;
    kit_open(&other, t);
    gb_node_options options = kit_options("a");
    options.data_directory = kit_directory(&k);
    const gb_endpoint seeds[] = {
        {"silent1.test", 1}, {"silent2.test", 1}, {"_silent1._tcp.test", 1}};
    const gb_endpoint other_seed = {"_silent2._tcp.test", 1};
    (void)pthread_mutex_lock(&silence);
    uint32_t all = atomic_load(&silent_count) + 4;
    gb_node *node = join_seeds(&k, options, seeds, 3);
    gb_node *other_node = join_seeds(&other, kit_options("b"), &other_seed, 1);
    kit_wait(&k, "all names are looked for", has_silent, &all);
    static char value[101];
    memset(value, 'v', sizeof value - 1);
    expect_ok(kit_set(node, "k", value));
    char path[128];
    (void)snprintf(path, sizeof path, "%s/journal", kit_directory(&k));
    kit_wait(&k, "the value is on the disk", file_has_grown, path);
    expect_ok(gb_node_close(node));
    expect_ok(gb_node_close(other_node));
    (void)pthread_mutex_unlock(&silence);
    kit_close(&other);
    kit_close(&k);
}

GB_TEST(dns, a_name_in_another_script_is_looked_up_as_the_dns_has_it)
{
    kit k;
    kit_open(&k, t);
    gb_node *first = kit_join(&k, "a", 0);
    const gb_endpoint seed = {"b\u00fccher.test", gb_node_port(first)};
    gb_node *second = join_seeds(&k, kit_options("b"), &seed, 1);
    kit_wait_members(&k, second, GB_STATUS_ALIVE, 2);
    expect_ok(gb_node_close(second));
    expect_ok(gb_node_close(first));
    kit_close(&k);
}

/* ---- Names with many addresses ----------------------------------------------------------------
 */

typedef int (*connect_fn)(int fd, const struct sockaddr *address, socklen_t size);

static _Atomic uint16_t watched_port;
static _Atomic uint32_t connect_count; /* to that port */

__attribute__((visibility("default"))) int connect(int fd, const struct sockaddr *address,
                                                   socklen_t size)
{
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)address;
    if (address->sa_family == AF_INET && v4->sin_port == atomic_load(&watched_port)) {
        atomic_fetch_add(&connect_count, 1);
    }
    connect_fn next;
    void *symbol = dlsym(RTLD_NEXT, "connect");
    memcpy(&next, &symbol, sizeof next);
    return next(fd, address, size);
}

/* A full backlog swallows packets, as a distance does for a while. */
GB_TEST(dns, each_address_of_a_name_has_time_enough_for_a_distance)
{
    kit k;
    kit_open(&k, t);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_ANY)};
    socklen_t size = sizeof address;
    int door = socket(AF_INET, SOCK_STREAM, 0);
    expect_int(bind(door, (const struct sockaddr *)&address, size), 0);
    expect_int(listen(door, 0), 0);
    expect_int(getsockname(door, (struct sockaddr *)&address, &size), 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int only = socket(AF_INET, SOCK_STREAM, 0);
    expect_int(connect(only, (const struct sockaddr *)&address, size), 0);

    atomic_store(&connect_count, 0);
    atomic_store(&watched_port, address.sin_port);
    gb_node_options options = kit_options("b");
    options.settings.dial_timeout_us = 600000;
    const gb_endpoint seed = {"many.test", ntohs(address.sin_port)};
    gb_node *node = join_seeds(&k, options, &seed, 1);
    kit_expect_event(&k, node, GB_EVENT_SEED_FAILED);
    uint32_t tried = atomic_load(&connect_count);
    atomic_store(&watched_port, 0);
    expect_true(tried >= 1 && tried <= 3);
    expect_ok(gb_node_close(node));
    (void)close(only);
    (void)close(door);
    kit_close(&k);
}
