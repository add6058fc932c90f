/* SPDX-License-Identifier: Apache-2.0 */
#include "net/punch.h"

#include "platform/alloc.h"
#include "runtime/loop/descriptors.h"
#include "runtime/loop/fork.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static void on_timer(gb_timer *timer, gb_time_us now)
{
    (void)now;
    /* After the dial, this timer only limits the draining of a connection that its owner has
     * already released. */
    gb_conn_lost(GB_CONTAINER_OF(timer, gb_conn, timer), GB_CLOSE_TIMED_OUT, UV_ETIMEDOUT);
}

static void on_connected(uv_connect_t *request, int status)
{
    gb_conn *conn = request->handle->data;
    gb_free(conn->set->allocator, request);
    if (conn->state != GB_CONN_DIALLING) {
        return;
    }
    if (status == 0) {
        gb_conn_connected(conn);
    } else {
        gb_conn_lost(conn, gb_conn_cause(status), status);
    }
}

static int parse_target(const gb_effect *effect, struct sockaddr_storage *out)
{
    char host[64];
    (void)snprintf(host, sizeof host, "%.*s", (int)effect->host.len,
                   (const char *)effect->host.base);
    return uv_ip4_addr(host, effect->port, (struct sockaddr_in *)out) == 0
               ? 0
               : uv_ip6_addr(host, effect->port, (struct sockaddr_in6 *)out);
}

/* Two sockets can share a port only if both allow it. The listening port is never shared. */
static int share_port(const gb_conn *conn, int *fd)
{
    int status = uv_fileno(&conn->uv.handle, fd);
    int on = 1;
    if (status == 0 && (setsockopt(*fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
                        setsockopt(*fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) != 0)) {
        return -errno;
    }
    return status;
}

static int bind_beside(gb_conn *conn, const gb_conn *carrier, int family)
{
    struct sockaddr_storage local = {0};
    socklen_t size = sizeof local;
    int fd;
    int status = share_port(carrier, &fd);
    if (status != 0) {
        return status;
    }
    if (getsockname(fd, (struct sockaddr *)&local, &size) != 0) {
        return -errno;
    }
    if (local.ss_family != family) {
        return UV_EAFNOSUPPORT;
    }
    gb_fd_guard_standard();
    status = gb_uv_tcp_init(&conn->loop->uv, &conn->uv.tcp, (unsigned)family);
    if (status != 0) {
        return status;
    }
    conn->uv.handle.data = conn;
    conn->has_handle = true;
    status = share_port(conn, &fd);
    if (status != 0 || gb_fd_is_reserved(fd, GB_FD_MEMBER)) {
        return status != 0 ? status : UV_EMFILE;
    }
    return uv_tcp_bind(&conn->uv.tcp, (const struct sockaddr *)&local, 0);
}

static int dial(gb_conn *conn, const gb_effect *effect, const gb_conn *carrier)
{
    if (carrier == NULL || carrier->state != GB_CONN_OPEN || carrier->is_accepted) {
        return UV_ENOTCONN;
    }
    struct sockaddr_storage target;
    memset(&target, 0, sizeof target);
    int status = parse_target(effect, &target);
    status = status != 0 ? status : bind_beside(conn, carrier, target.ss_family);
    if (status != 0) {
        return status;
    }
    uv_connect_t *request = gb_alloc(conn->set->allocator, sizeof *request);
    status = request == NULL ? UV_ENOMEM
                             : gb_uv_tcp_connect(request, &conn->uv.tcp,
                                                 (const struct sockaddr *)&target, on_connected);
    if (status != 0) {
        gb_free(conn->set->allocator, request);
    }
    return status;
}

void gb_punch_start(gb_conn_set *set, const gb_effect *effect, uint64_t carrier, bool is_acceptor)
{
    gb_conn *conn = gb_conn_open(set, effect->link, GB_ROLE_MEMBER, on_timer);
    if (conn == NULL) {
        set->owner->closed(set->user, effect->link, GB_CLOSE_UNREACHABLE, gb_slice_make(NULL, 0));
        return;
    }
    conn->state = GB_CONN_DIALLING;
    conn->is_accepted = is_acceptor;
    gb_timer_set(&conn->timer, gb_now() + effect->timeout_us);
    int status = dial(conn, effect, gb_conn_find(set, carrier));
    if (status != 0) {
        gb_conn_lost(conn, GB_CLOSE_UNREACHABLE, status);
    }
}
