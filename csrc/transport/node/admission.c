/* SPDX-License-Identifier: Apache-2.0 */
/* admission.c: decides whether a node has room for another incoming connection. */
#include "transport/node/node.h"

/* Whoever is turned away sees a reset: the host is told why, once until somebody is let in. */
static void listener_say_crowded(gb_node *node, gb_listener *listener)
{
    if (listener->is_crowded) {
        return;
    }
    listener->is_crowded = true;
    gb_node_notify_limit(node, GB_EFULL,
                         listener->role == GB_ROLE_CLIENT
                             ? "client door: as many clients as there are places"
                             : "member door: as many connections as there are places");
}

/* Nobody keeps a client's place by saying nothing: of those that have connected and were never
 * answered the one that has waited longest makes way. For a remote one only remote ones do. */
static bool listener_oust_silent(const gb_node *node, const gb_listener *listener)
{
    GB_LIST_EACH(at, &node->net.conns)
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
static uint32_t listener_reserved(const gb_node *node, const gb_listener *listener)
{
    if (listener->is_local) {
        return 0;
    }
    if (node->client_count_max > 2 * GB_CLIENTS_LOCAL_MIN) {
        return GB_CLIENTS_LOCAL_MIN;
    }
    return node->socket_path != NULL && node->client_count_max > 1 ? 1 : 0;
}

static bool listener_has_room(const gb_node *node, const gb_listener *listener)
{
    if (listener->role != GB_ROLE_CLIENT) {
        return node->net.conn_count < 2 * GB_LINKS_MAX;
    }
    if (gb_event_queue_is_crowded(&node->events)) {
        return false;
    }
    return node->net.client_conn_count + listener_reserved(node, listener) <
               node->client_count_max ||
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
