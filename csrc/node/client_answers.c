/* SPDX-License-Identifier: Apache-2.0 */
/* client_answers.c: the table of connected clients, and the answers that wait for them. */
#include "node/client_answers.h"

#include "platform/alloc.h"
#include "net/conn.h"

static gb_client_slot *client_slot(gb_node *node, uint64_t link)
{
    for (uint32_t i = 0; i < node->client_count_max; i++) {
        if (atomic_load(&node->clients[i].link) == link) {
            return &node->clients[i];
        }
    }
    return NULL;
}

gb_client_slot *gb_node_learn_client(gb_node *node, uint64_t link)
{
    gb_client_slot *slot = client_slot(node, link);
    if (slot == NULL && (slot = client_slot(node, 0)) != NULL) {
        slot->queued_event_count = 0;
        atomic_store(&slot->link, link);
    }
    return slot;
}

void gb_node_forget_client(gb_node *node, uint64_t link)
{
    gb_client_slot *slot = client_slot(node, link);
    if (slot != NULL) {
        atomic_store(&slot->link, 0);
    }
}

/* While the socket is full, stream items stay in the backlog. The link would queue megabytes. */
static bool must_wait(const gb_conn *conn, uint8_t frame_type)
{
    return frame_type == GB_FRAME_CLIENT_ITEM && conn != NULL && conn->state == GB_CONN_OPEN &&
           conn->is_in_flight;
}

bool gb_node_answer_at_once(gb_node *node, uint64_t link, uint8_t frame_type, uint32_t request_id,
                            gb_slice payload)
{
    const gb_client_slot *slot = client_slot(node, link);
    return slot != NULL && atomic_load(&slot->queued) == 0 &&
           !must_wait(gb_conn_find(&node->net, link), frame_type) &&
           gb_engine_client_send(node->engine, gb_now(), link, frame_type, request_id, payload) ==
               GB_OK;
}

/* Takes the answer; false: the link is full, and it stays. */
static bool client_send(gb_node *node, gb_command *command, gb_time_us now)
{
    gb_conn *conn = gb_conn_find(&node->net, command->as.send.link);
    if (must_wait(conn, command->as.send.frame_type)) {
        return false;
    }
    gb_err err =
        gb_engine_client_send(node->engine, now, command->as.send.link, command->as.send.frame_type,
                              command->as.send.request_id, command->as.send.payload);
    if (err == GB_EFULL) {
        return false;
    }
    if (err == GB_ENOMEM) {
        /* An answer that is missing in the middle would be worse than an end. */
        if (conn != NULL) {
            gb_conn_lost(conn, GB_CLOSE_BY_US, UV_ENOMEM);
        }
    }
    (void)atomic_fetch_sub(&node->clients[command->as.send.slot].queued,
                           sizeof *command + command->as.send.payload.len);
    gb_free(node->allocator, command);
    return true;
}

void gb_node_answer_client(gb_node *node, gb_command *command, gb_time_us now)
{
    gb_command_list *waiting = &node->clients[command->as.send.slot].waiting;
    if (waiting->count > 0 || !client_send(node, command, now)) {
        gb_command_list_push(waiting, command);
        node->waiting_count++;
    }
}

void gb_node_retry_answers(gb_node *node, gb_time_us now)
{
    for (uint32_t i = 0; i < node->client_count_max && node->waiting_count > 0; i++) {
        gb_command_list *waiting = &node->clients[i].waiting;
        for (gb_command *first; (first = waiting->first) != NULL;) {
            gb_command *next = first->next;
            if (!client_send(node, first, now)) {
                break;
            }
            waiting->first = next;
            waiting->end = next == NULL ? &waiting->first : waiting->end;
            waiting->count--;
            node->waiting_count--;
        }
    }
}
