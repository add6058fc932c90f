/* SPDX-License-Identifier: Apache-2.0 */
/* traversal.c: carries out the engine's hole punches and tunnels on the node's connections. */
#include "node/traversal.h"

#include <goferbroke/traversal.h>

#include "engine/driver.h"
#include "net/address.h"
#include "net/guard.h"
#include "net/punch.h"

void gb_node_enable_traversal(gb_node *node)
{
    if ((node->network.flags & GB_NETWORK_NO_TRAVERSAL) == 0 &&
        gb_host_scope(node->bound_host) != GB_SCOPE_LOCAL) {
        gb_engine_enable_traversal(node->engine, (node->network.flags & GB_NETWORK_NO_RELAY) == 0);
        gb_engine_wrap_tunnels(node->engine);
    }
}

void gb_node_traversal_effect(gb_node *node, gb_effect *effect)
{
    gb_conn *conn = gb_conn_find(&node->net, effect->link);
    uint64_t carrier;
    bool is_acceptor;
    switch (effect->kind) {
    case GB_EFFECT_PUNCH:
        if (gb_engine_punch_route(node->engine, effect->link, &carrier, &is_acceptor)) {
            gb_punch_start(&node->net, effect, carrier, is_acceptor);
        }
        break;
    case GB_EFFECT_TUNNEL_DIALLED:
    case GB_EFFECT_TUNNEL_ACCEPTED:
        gb_conn_open_tunnel(&node->net, effect->link, effect->kind == GB_EFFECT_TUNNEL_ACCEPTED);
        break;
    case GB_EFFECT_TUNNEL_DATA:
        if (conn != NULL) {
            gb_conn_received(conn, gb_slice_make(effect->buffer.base, effect->buffer.len));
        }
        gb_engine_recycle(node->engine, &effect->buffer);
        break;
    case GB_EFFECT_TUNNEL_LOST:
        if (conn != NULL && (conn->guard == NULL || !gb_guard_defer_end(conn->guard, UV_EOF))) {
            gb_conn_lost(conn, GB_CLOSE_RELAY, 0);
        }
        break;
    default:
        break;
    }
}
