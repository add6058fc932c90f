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

/* The places beyond the limit that only operators may take. */
static uint32_t spare_places(const gb_listener *listener)
{
    uint32_t spare = 2 + gb_fd_share() / 16;
    spare = spare < GB_CLIENTS_SPARE_MAX ? spare : GB_CLIENTS_SPARE_MAX;
    return listener->is_local ? spare : spare / 2;
}

static void describe_client_limit(const gb_node *node, char *text, size_t capacity)
{
    uint32_t limit = client_limit(node);
    (void)snprintf(
        text, capacity,
        "client connection limit reached (%u); refusing new clients; raise %s to allow more",
        (unsigned)limit,
        limit < node->client_count_max ? "the node's file descriptor limit (ulimit -n)"
                                       : "the node's MaxClients");
}

/* The host gets one report until the listener admits a connection again. */
static void report_crowded(gb_node *node, gb_listener *listener, const char *text)
{
    if (!listener->is_crowded) {
        listener->is_crowded = true;
        gb_node_notify_limit(node, GB_EFULL, text);
    }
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

static bool may_accept_member(gb_node *node, gb_listener *listener)
{
    limit_unauthenticated(node);
    if (gb_conn_set_load(&node->net) < 2 * GB_LINKS_MAX) {
        listener->is_crowded = false;
        return true;
    }
    char text[96];
    (void)snprintf(text, sizeof text,
                   "member connection limit reached (%d); refusing new connections",
                   2 * GB_LINKS_MAX);
    report_crowded(node, listener, text);
    return false;
}

/* A full node still accepts: only HELLO shows an operator, and only REJECT can give a reason. */
static bool may_accept_client(gb_node *node, gb_listener *listener)
{
    uint32_t wanted = node->net.admitted_client_count + GB_CLIENTS_PENDING_MAX;
    uint32_t share = gb_fd_share();
    uint32_t most = (wanted < share ? wanted : share) + 2 * spare_places(listener);
    if (node->net.client_conn_count < most || listener_oust_silent(node, listener)) {
        return true;
    }
    char text[GB_ERROR_TEXT_MAX + 1];
    describe_client_limit(node, text, sizeof text);
    report_crowded(node, listener, text);
    return false;
}

static bool may_accept(void *user, gb_listener *listener)
{
    return listener->role == GB_ROLE_CLIENT ? may_accept_client(user, listener)
                                            : may_accept_member(user, listener);
}

gb_err gb_node_admit_client(gb_node *node, const gb_conn *conn, gb_ruling *out)
{
    GB_ASSERT(conn->role == GB_ROLE_CLIENT);
    gb_listener *listener =
        conn->uv.handle.type == UV_TCP ? &node->client_door : &node->socket_door;
    if (gb_event_queue_is_crowded(&node->events, conn->is_operator)) {
        (void)snprintf(out->text, sizeof out->text,
                       "the node's event queue is full; refusing new clients");
        report_crowded(node, listener, out->text);
        return GB_EREJECTED_FULL;
    }
    uint32_t count = node->net.admitted_client_count;
    uint32_t limit = client_limit(node);
    if (count + listener_reserved(node, listener, limit) < limit) {
        listener->is_crowded = false;
        return GB_OK;
    }
    if (conn->is_operator && count < limit + spare_places(listener)) {
        return GB_OK;
    }
    describe_client_limit(node, out->text, sizeof out->text);
    report_crowded(node, listener, out->text);
    return GB_EREJECTED_FULL;
}

static void on_problem(void *user, gb_err code, const char *text)
{
    gb_node_notify_limit(user, code, text);
}

static void on_lack_of_descriptors(void *user, const gb_listener *listener)
{
    gb_node *node = user;
    if (listener->role == GB_ROLE_MEMBER) {
        gb_problems_observe(&node->problems, GB_PROBLEM_OUT_OF_DESCRIPTORS, "descriptors",
                            "cannot accept member connections");
    }
}

gb_err gb_node_start_listener(gb_node *node, gb_listener *listener, uint8_t role)
{
    static const gb_listener_policy policy = {.may_accept = may_accept,
                                              .problem = on_problem,
                                              .lacks_descriptor = on_lack_of_descriptors};
    return gb_listener_start(listener, &node->net, &policy, role);
}
