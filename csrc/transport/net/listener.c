/* SPDX-License-Identifier: Apache-2.0 */
/* listener.c: accepting. With a poll handle instead of uv_listen, because a door must be able to
 * pause: without descriptors it would be called again and again. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* accept4 */
#endif
#include "transport/net/listener.h"

#include "transport/net/address.h"
#include "transport/net/conn.h"
#include "transport/node/node.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static void on_readable(uv_poll_t *poll, int status, int events);

static void listener_resume(gb_timer *timer, gb_time_us now)
{
    (void)now;
    gb_listener *listener = GB_CONTAINER_OF(timer, gb_listener, pause);
    (void)uv_poll_start(&listener->poll, UV_READABLE, on_readable);
}

/* No descriptors or memory: the backlog waits, the host is told once. */
static void listener_pause(gb_listener *listener, int code)
{
    (void)uv_poll_stop(&listener->poll);
    gb_timer_set(&listener->pause, gb_now() + (gb_time_us)GB_ACCEPT_PAUSE_MS * 1000);
    if (listener->was_full) {
        return;
    }
    listener->was_full = true;
    char text[128];
    (void)snprintf(text, sizeof text, "accept on the %s door: %s",
                   listener->role == GB_ROLE_CLIENT ? "client" : "member", uv_strerror(-code));
    gb_node_notify_limit(listener->node, GB_EIO, text);
}

/* Whoever is turned away sees a reset: the host is told why, once until somebody is let in. */
static void listener_say_crowded(gb_listener *listener)
{
    if (listener->is_crowded) {
        return;
    }
    listener->is_crowded = true;
    gb_node_notify_limit(listener->node, GB_EFULL,
                         listener->role == GB_ROLE_CLIENT
                             ? "client door: as many clients as there are places"
                             : "member door: as many connections as there are places");
}

/* Nobody keeps a client's place by saying nothing: of those that have connected and were never
 * answered the one that has waited longest makes way. For a remote one only remote ones do. */
static bool listener_oust_silent(const gb_listener *listener)
{
    GB_LIST_EACH(at, &listener->node->conns)
    {
        gb_conn *conn = GB_CONTAINER_OF(at, gb_conn, in_node);
        bool is_silent =
            conn->role == GB_ROLE_CLIENT && conn->state == GB_CONN_OPEN && !conn->has_output;
        if (is_silent && (listener->is_local || conn->uv.handle.type == UV_TCP)) {
            gb_conn_lost(conn, GB_CLOSE_BY_US, 0);
            return true;
        }
    }
    return false;
}

/* Places that remote clients leave to those on the machine itself: one where there are few. */
static uint32_t listener_reserved(const gb_listener *listener)
{
    const gb_node *node = listener->node;
    if (listener->is_local) {
        return 0;
    }
    if (node->client_count_max > 2 * GB_CLIENTS_LOCAL_MIN) {
        return GB_CLIENTS_LOCAL_MIN;
    }
    return node->socket_path != NULL && node->client_count_max > 1 ? 1 : 0;
}

static bool listener_has_room(const gb_listener *listener)
{
    const gb_node *node = listener->node;
    if (listener->role != GB_ROLE_CLIENT) {
        return node->conn_count < 2 * GB_LINKS_MAX;
    }
    if (gb_event_queue_is_crowded(&node->events)) {
        return false;
    }
    return node->client_conn_count + listener_reserved(listener) < node->client_count_max ||
           listener_oust_silent(listener);
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)events;
    gb_listener *listener = GB_CONTAINER_OF(poll, gb_listener, poll);
    if (status != 0) {
        listener_pause(listener, -status);
        return;
    }
    for (int i = 0; i < GB_ACCEPTS_PER_TURN_MAX; i++) {
        struct sockaddr_storage address;
        socklen_t size = sizeof address;
        memset(&address, 0, sizeof address);
        int fd = accept4(listener->fd, (struct sockaddr *)&address, &size, SOCK_CLOEXEC);
        if (fd < 0) {
            if (errno == EINTR || errno == ECONNABORTED) {
                continue;
            }
            if (errno != EAGAIN && errno != EWOULDBLOCK) {
                listener_pause(listener, errno);
            }
            return;
        }
        if (gb_fd_is_reserved(fd)) {
            (void)close(fd);
            listener_pause(listener, EMFILE);
            return;
        }
        listener->was_full = false;
        if (!listener_has_room(listener)) {
            (void)close(fd);
            listener_say_crowded(listener);
            continue;
        }
        listener->is_crowded = false;
        char host[64];
        uint16_t port;
        gb_sockaddr_host(&address, host, sizeof host, &port);
        gb_conn_accepted(listener->node, listener->role, fd, host, port);
    }
}

gb_err gb_listener_start(gb_listener *listener, gb_node *node, uint8_t role)
{
    GB_ASSERT_ON_LOOP(node->loop);
    listener->node = node;
    listener->role = role;
    gb_err err = gb_timer_open(&listener->pause, node->loop, listener_resume);
    if (err != GB_OK) {
        return err;
    }
    if (uv_poll_init(&node->loop->uv, &listener->poll, listener->fd) != 0) {
        gb_timer_close(&listener->pause);
        return GB_EIO;
    }
    listener->has_handle = true;
    return uv_poll_start(&listener->poll, UV_READABLE, on_readable) == 0 ? GB_OK : GB_EIO;
}

static void on_closed(uv_handle_t *handle)
{
    gb_listener *listener = GB_CONTAINER_OF((uv_poll_t *)handle, gb_listener, poll);
    listener->has_handle = false;
    (void)close(listener->fd);
    listener->fd = -1;
    gb_node_check_gone(listener->node);
}

void gb_listener_stop(gb_listener *listener)
{
    gb_timer_close(&listener->pause);
    if (listener->has_handle && !uv_is_closing((uv_handle_t *)&listener->poll)) {
        uv_close((uv_handle_t *)&listener->poll, on_closed);
    }
}
