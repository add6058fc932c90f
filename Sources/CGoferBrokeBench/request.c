/* SPDX-License-Identifier: Apache-2.0 */
/* request.c: round trips between two processes, over bare TCP and as requests of the C API. */
#include "goferbroke_bench.h"
#include "rounds.h"

#include <goferbroke/node.h>

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#define TOPIC "echo"
#define PATIENCE_MS 30000

/* ---- Bare TCP -------------------------------------------------------------------------------- */

static struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static int open_socket(void)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd >= 0) {
        (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
    }
    return fd;
}

static void send_at_once(int fd)
{
    const int on = 1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

static bool send_message(int fd, const uint8_t *message)
{
    return send(fd, message, GB_BENCH_REQUEST_SIZE, MSG_NOSIGNAL) == GB_BENCH_REQUEST_SIZE;
}

static bool receive_message(int fd, uint8_t *message)
{
    return recv(fd, message, GB_BENCH_REQUEST_SIZE, MSG_WAITALL) == GB_BENCH_REQUEST_SIZE;
}

int gb_bench_tcp_listen(uint16_t *port)
{
    struct sockaddr_in address = loopback(0);
    socklen_t size = sizeof address;
    int fd = open_socket();
    if (fd < 0) {
        return -1;
    }
    if (bind(fd, (struct sockaddr *)&address, size) != 0 || listen(fd, 1) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &size) != 0) {
        (void)close(fd);
        return -1;
    }
    *port = ntohs(address.sin_port);
    return fd;
}

int gb_bench_tcp_accept(int listener)
{
    struct pollfd wanted = {.fd = listener, .events = POLLIN};
    int ready;
    do {
        ready = poll(&wanted, 1, PATIENCE_MS);
    } while (ready < 0 && errno == EINTR);
    int fd = ready == 1 ? accept(listener, NULL, NULL) : -1;
    if (fd >= 0) {
        send_at_once(fd);
    }
    return fd;
}

void gb_bench_tcp_close(int fd)
{
    if (fd >= 0) {
        (void)close(fd);
    }
}

void gb_bench_tcp_echo(uint16_t port)
{
    struct sockaddr_in address = loopback(port);
    uint8_t message[GB_BENCH_REQUEST_SIZE];
    int fd = open_socket();
    if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof address) == 0) {
        send_at_once(fd);
        while (receive_message(fd, message) && send_message(fd, message)) {
        }
    }
    gb_bench_tcp_close(fd);
}

uint64_t gb_bench_tcp_round_trip(int fd)
{
    uint8_t message[GB_BENCH_REQUEST_SIZE] = {0};
    uint64_t begin = bench_clock_ns();
    return send_message(fd, message) && receive_message(fd, message) ? bench_clock_ns() - begin : 0;
}

/* ---- Requests -------------------------------------------------------------------------------- */

/* Waits for the next event of a kind, and releases all others. */
static const gb_event *next_event(gb_node *node, uint32_t kind)
{
    struct pollfd wanted = {.fd = gb_node_event_fd(node), .events = POLLIN};
    for (;;) {
        const gb_event *event;
        if (gb_node_event_next(node, &event) != GB_OK) {
            (void)poll(&wanted, 1, -1);
        } else if (event->kind == kind) {
            return event;
        } else {
            gb_event_release(node, event);
        }
    }
}

void gb_bench_host_echo(gb_bench_host *host)
{
    gb_node *node = gb_bench_host_node(host);
    gb_err err = gb_node_serve(node, gb_slice_from_str(TOPIC), true);
    while (err == GB_OK) {
        const gb_event *event = next_event(node, GB_EVENT_CALL);
        err = gb_node_answer(node, event->call, GB_OK, event->payload);
        gb_event_release(node, event);
    }
}

uint64_t gb_bench_host_request(gb_bench_host *host, const char *name)
{
    gb_node *node = gb_bench_host_node(host);
    const uint8_t message[GB_BENCH_REQUEST_SIZE] = {0};
    const gb_call call = {.size = sizeof call,
                          .kind = GB_CALL_REQUEST,
                          .timeout_us = PATIENCE_MS * UINT64_C(1000),
                          .topic = gb_slice_from_str(TOPIC),
                          .payload = gb_slice_make(message, sizeof message),
                          .to = gb_slice_from_str(name)};
    uint64_t id;
    uint64_t begin = bench_clock_ns();
    if (gb_node_call(node, &call, &id, NULL) != GB_OK) {
        return 0;
    }
    const gb_event *event = next_event(node, GB_EVENT_CALL_DONE);
    bool is_echo = event->code == GB_OK && gb_slice_equal(event->payload, call.payload);
    gb_event_release(node, event);
    return is_echo ? bench_clock_ns() - begin : 0;
}
