/* SPDX-License-Identifier: Apache-2.0 */
/* conn_owner.c: passes what happens on a node's connections to its engine. */
#include "node/conn_owner.h"

#include "engine/overlay/sweep.h"

#include "engine/driver.h"
#include "node/addresses.h"
#include "node/refusals.h"

static gb_err on_accepted(void *user, uint8_t role, gb_slice host, uint16_t port, uint64_t *link)
{
    gb_node *node = user;
    gb_err err = gb_engine_accepted(node->engine, gb_now(), role, host, port, link);
    if (err == GB_OK) {
        gb_node_mark_dirty(node);
    }
    return err;
}

static void on_connected(void *user, uint64_t link)
{
    gb_node *node = user;
    gb_engine_connected(node->engine, gb_now(), link);
    gb_node_mark_dirty(node);
}

static void on_received(void *user, uint64_t link, gb_slice bytes)
{
    gb_node *node = user;
    gb_engine_received(node->engine, gb_now(), link, bytes);
    gb_node_mark_dirty(node);
}

/* Most writes finish inside the node's flush, so this must not schedule another one. */
static void on_sent(void *user, uint64_t link, size_t size)
{
    gb_node *node = user;
    gb_engine_sent(node->engine, gb_now(), link, size);
}

static void on_writable(void *user)
{
    gb_node_mark_dirty(user);
}

static void on_recycle(void *user, gb_out *buffer)
{
    gb_node *node = user;
    gb_engine_recycle(node->engine, buffer);
}

static void on_closed(void *user, uint64_t link, uint8_t cause, gb_slice text)
{
    gb_node *node = user;
    if (node->state == GB_NODE_RUNNING) {
        gb_engine_closed(node->engine, gb_now(), link, cause, text);
        node->is_members_dirty = true;
        gb_node_mark_dirty(node);
    }
}

static void on_refused(void *user, const gb_refusal *refusal)
{
    gb_node_report_refusal(user, refusal);
}

static void on_tunnel_send(void *user, uint64_t tunnel, gb_slice bytes, size_t owed)
{
    gb_node *node = user;
    gb_engine_tunnel_send(node->engine, gb_now(), tunnel, bytes, owed);
    gb_node_mark_dirty(node);
}

static void on_tunnel_close(void *user, uint64_t tunnel)
{
    gb_node *node = user;
    gb_engine_tunnel_close(node->engine, gb_now(), tunnel);
    gb_node_mark_dirty(node);
}

static void on_released(void *user)
{
    gb_node_check_gone(user);
}

static void find_own(void *user, const struct sockaddr_storage *addresses, uint32_t count,
                     bool *is_own)
{
    gb_node_find_own(user, addresses, count, is_own);
}

static void on_reached(void *user, uint64_t link, const struct sockaddr_storage *address)
{
    gb_node *node = user;
    gb_engine_dial_reached(node->engine, link);
    if (gb_engine_dials_seed(node->engine, link) && gb_node_has_address(node, address)) {
        gb_engine_seed_is_own(node->engine, link);
    }
}

static gb_sweep *sweep_of(void *user, uint64_t link)
{
    gb_node *node = user;
    return gb_engine_seed_sweep(node->engine, link);
}

void gb_node_init_conns(gb_node *node)
{
    static const gb_conn_owner owner = {
        .accepted = on_accepted,
        .connected = on_connected,
        .received = on_received,
        .sent = on_sent,
        .writable = on_writable,
        .recycle = on_recycle,
        .closed = on_closed,
        .refused = on_refused,
        .tunnel_send = on_tunnel_send,
        .tunnel_close = on_tunnel_close,
        .released = on_released,
        .find_own = find_own,
        .reached = on_reached,
        .sweep = sweep_of,
    };
    gb_conn_set_init(&node->net, node->loop, &owner, node);
}
