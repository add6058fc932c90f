/* SPDX-License-Identifier: Apache-2.0 */
/* admission.c: decides whether a node has room for another incoming connection. */
#include "node/admission.h"

#include "runtime/loop/descriptors.h"
#include "net/guard.h"

#include <stdio.h>

static uint32_t client_limit(const gb_node *node)
{
    uint32_t share = gb_fd_share();
    return share < node->client_count_max ? share : node->client_count_max;
}

/* Whoever is turned away sees a reset: the host is told why, once until somebody is let in. */
static void listener_say_crowded(gb_node *node, gb_listener *listener)
{
    if (listener->is_crowded) {
        return;
    }
    listener->is_crowded = true;
    bool is_client = listener->role == GB_ROLE_CLIENT;
    uint32_t limit = is_client ? client_limit(node) : 2 * GB_LINKS_MAX;
    char text[160];
    (void)snprintf(text, sizeof text, "%s connection limit reached (%u); refusing new %s%s",
                   is_client ? "client" : "member", (unsigned)limit,
                   is_client ? "clients" : "connections",
                   is_client && limit < node->client_count_max
                       ? "; raise the file descriptor limit (ulimit -n) to allow more"
                       : "");
    gb_node_notify_limit(node, GB_EFULL, text);
}

/* Nobody keeps a client's place by saying nothing: of those that have connected and were never
 * answered the one that has waited longest makes way. For a remote one only remote ones do. */
static bool listener_oust_silent(const gb_node *node, const gb_listener *listener)
{
    GB_LIST_EACH(at, &node->net.conns)
    {
        gb_conn *conn = GB_CONTAINER_OF(at, gb_conn, in_node);
        bool is_silent =
            conn->role == GB_ROLE_CLIENT && ((conn->state == GB_CONN_OPEN && !conn->has_output) ||
                                             gb_guard_is_unauthenticated(conn->guard));
        /* Any user may be able to connect to the Unix socket. */
        bool is_refused =
            conn->role == GB_ROLE_CLIENT && conn->state == GB_CONN_DRAINING && !conn->is_authorized;
        if ((is_silent || is_refused) && (listener->is_local || conn->uv.handle.type == UV_TCP)) {
            gb_conn_lost(conn, GB_CLOSE_BY_US, 0);
            return true;
        }
    }
    return false;
}

/* Places that remote clients leave to those on the machine itself. */
static uint32_t listener_reserved(const gb_node *node, const gb_listener *listener, uint32_t limit)
{
    if (listener->is_local) {
        return 0;
    }
    if (limit > 2 * GB_CLIENTS_LOCAL_MIN) {
        return GB_CLIENTS_LOCAL_MIN;
    }
    if (node->socket_path == NULL || limit <= 1) {
        return 0;
    }
    return limit < node->client_count_max ? (limit + 3) / 4 : 1;
}

/* The engine bounds handshakes too, but it knows nothing about descriptors. If they are short, this
 * closes the oldest incoming connection that was never answered or is only waiting to be closed. */
static void limit_unauthenticated(const gb_node *node)
{
    uint32_t share = gb_fd_share();
    if (share >= GB_HANDSHAKES_MAX || gb_security_get_policy(node->net.security)->has_limits) {
        return; /* with security options, net/guard.c does this */
    }
    gb_conn *oldest = NULL;
    uint32_t count = 0;
    GB_LIST_EACH(at, &node->net.conns)
    {
        gb_conn *conn = GB_CONTAINER_OF(at, gb_conn, in_node);
        bool is_unanswered = conn->state == GB_CONN_OPEN && !conn->has_output;
        if (conn->is_accepted && conn->role != GB_ROLE_CLIENT &&
            (is_unanswered || conn->state == GB_CONN_DRAINING)) {
            oldest = oldest == NULL ? conn : oldest;
            count++;
        }
    }
    if (count >= share) {
        gb_conn_lost(oldest, GB_CLOSE_BY_US, 0);
    }
}

static bool listener_has_room(const gb_node *node, const gb_listener *listener)
{
    if (listener->role != GB_ROLE_CLIENT) {
        limit_unauthenticated(node);
        return node->net.conn_count - node->net.unauthenticated_count < 2 * GB_LINKS_MAX;
    }
    if (gb_event_queue_is_crowded(&node->events)) {
        return false;
    }
    uint32_t limit = client_limit(node);
    return node->net.client_conn_count + listener_reserved(node, listener, limit) < limit ||
           listener_oust_silent(node, listener);
}

static bool may_accept(void *user, gb_listener *listener)
{
    if (!listener_has_room(user, listener)) {
        listener_say_crowded(user, listener);
        return false;
    }
    listener->is_crowded = false;
    return true;
}

static void on_problem(void *user, gb_err code, const char *text)
{
    gb_node_notify_limit(user, code, text);
}

gb_err gb_node_start_listener(gb_node *node, gb_listener *listener, uint8_t role)
{
    static const gb_listener_policy policy = {.may_accept = may_accept, .problem = on_problem};
    return gb_listener_start(listener, &node->net, &policy, role);
}
