/* SPDX-License-Identifier: Apache-2.0 */
/* listener.c: accepting. With a poll handle instead of uv_listen, because a door must be able to
 * pause: without descriptors it would be called again and again. */
#include "net/listener.h"

#include "runtime/loop/os.h"
#include "net/conn.h"
#include "runtime/loop/descriptors.h"
#include "runtime/loop/fork.h"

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
    if (code == EMFILE || code == ENFILE) {
        listener->policy->lacks_descriptor(listener->set->user, listener);
    }
    if (listener->was_full) {
        return;
    }
    listener->was_full = true;
    char text[128];
    (void)snprintf(text, sizeof text, "cannot accept %s connections: %s",
                   listener->role == GB_ROLE_CLIENT ? "client" : "member", uv_strerror(-code));
    listener->policy->problem(listener->set->user, GB_EIO, text);
}

static gb_fd_use listener_use(const gb_listener *listener)
{
    if (listener->role != GB_ROLE_CLIENT) {
        return GB_FD_MEMBER;
    }
    return listener->is_local ? GB_FD_LOCAL_CLIENT : GB_FD_REMOTE_CLIENT;
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)events;
    gb_listener *listener = GB_CONTAINER_OF(poll, gb_listener, poll);
    if (status != 0) {
        listener_pause(listener, -status);
        return;
    }
    gb_fd_guard_standard();
    for (int i = 0; i < GB_ACCEPTS_PER_TURN_MAX; i++) {
        struct sockaddr_storage address;
        memset(&address, 0, sizeof address);
        int fd = gb_fd_accept(listener->fd, &address);
        if (fd < 0) {
            if (errno == EINTR || errno == ECONNABORTED) {
                continue;
            }
            if (errno != EAGAIN && errno != EWOULDBLOCK) {
                listener_pause(listener, errno);
            }
            return;
        }
        if (gb_fd_is_reserved(fd, listener_use(listener))) {
            (void)gb_fd_close(fd);
            listener_pause(listener, EMFILE);
            return;
        }
        listener->was_full = false;
        if (!listener->policy->may_accept(listener->set->user, listener)) {
            (void)gb_fd_close(fd);
            continue;
        }
        gb_conn_accepted(listener->set, listener->role, fd, &address);
    }
}

gb_err gb_listener_start(gb_listener *listener, gb_conn_set *set, const gb_listener_policy *policy,
                         uint8_t role)
{
    GB_ASSERT_ON_LOOP(set->loop);
    listener->set = set;
    listener->policy = policy;
    listener->role = role;
    gb_err err = gb_timer_open(&listener->pause, set->loop, listener_resume);
    if (err != GB_OK) {
        return err;
    }
    if (uv_poll_init(&set->loop->uv, &listener->poll, listener->fd) != 0) {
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
    (void)gb_fd_close(listener->fd);
    listener->fd = -1;
    listener->set->owner->released(listener->set->user);
}

void gb_listener_stop(gb_listener *listener)
{
    gb_timer_close(&listener->pause);
    if (listener->has_handle && !uv_is_closing((uv_handle_t *)&listener->poll)) {
        uv_close((uv_handle_t *)&listener->poll, on_closed);
    }
}
