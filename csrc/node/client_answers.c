/* SPDX-License-Identifier: Apache-2.0 */
/* client_answers.c: the table of connected clients, and the answers that wait for them. */
#include "node/client_answers.h"

#include "platform/alloc.h"
#include "platform/hash.h"
#include "net/conn.h"

static bool slot_has_link(void *user, const void *item, const void *key)
{
    (void)user;
    const gb_client_slot *slot = item;
    const uint64_t *link = key;
    return slot->link == *link;
}

static gb_client_slot *client_slot(const gb_node *node, uint64_t link)
{
    return gb_hash_map_find(&node->clients.slots, gb_hash_mix(link), &link);
}

static void free_slot(const gb_node *node, gb_client_slot *slot)
{
    for (gb_command *command; (command = gb_command_list_pop(&slot->waiting)) != NULL;) {
        gb_free(node->allocator, command);
    }
    gb_list_remove(&slot->stalled);
    gb_free(node->allocator, slot);
}

void gb_node_init_clients(gb_node *node)
{
    (void)pthread_mutex_init(&node->clients.mutex, NULL);
    gb_hash_map_init(&node->clients.slots, node->allocator, slot_has_link, NULL);
    gb_list_init(&node->clients.stalled);
}

void gb_node_deinit_clients(gb_node *node)
{
    size_t cursor = 0;
    for (gb_client_slot *slot; (slot = gb_hash_map_next(&node->clients.slots, &cursor)) != NULL;) {
        free_slot(node, slot);
    }
    gb_hash_map_deinit(&node->clients.slots);
    (void)pthread_mutex_destroy(&node->clients.mutex);
}

gb_client_slot *gb_node_learn_client(gb_node *node, uint64_t link)
{
    gb_client_slot *slot = client_slot(node, link);
    if (slot != NULL) {
        return slot;
    }
    slot = gb_alloc_zeroed(node->allocator, sizeof *slot);
    if (slot == NULL) {
        return NULL;
    }
    slot->link = link;
    gb_command_list_init(&slot->waiting);
    (void)pthread_mutex_lock(&node->clients.mutex);
    gb_err err = gb_hash_map_insert(&node->clients.slots, gb_hash_mix(link), slot);
    (void)pthread_mutex_unlock(&node->clients.mutex);
    if (err != GB_OK) {
        free_slot(node, slot);
        return NULL;
    }
    return slot;
}

void gb_node_forget_client(gb_node *node, uint64_t link)
{
    (void)pthread_mutex_lock(&node->clients.mutex);
    gb_client_slot *slot = gb_hash_map_remove(&node->clients.slots, gb_hash_mix(link), &link);
    (void)pthread_mutex_unlock(&node->clients.mutex);
    if (slot != NULL) {
        free_slot(node, slot);
    }
}

static gb_err reserve(gb_client_slot *slot, size_t size, size_t limit)
{
    size_t queued = atomic_load(&slot->queued);
    /* One answer always fits, however large. */
    if (queued > 0 && queued + size > limit) {
        return GB_EFULL;
    }
    (void)atomic_fetch_add(&slot->queued, size);
    return GB_OK;
}

gb_err gb_node_reserve_answer(gb_node *node, uint64_t link, size_t size, size_t limit)
{
    (void)pthread_mutex_lock(&node->clients.mutex);
    gb_client_slot *slot = client_slot(node, link);
    gb_err err = slot == NULL ? GB_ECLOSED : reserve(slot, size, limit);
    (void)pthread_mutex_unlock(&node->clients.mutex);
    return err;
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
static bool client_send(gb_node *node, gb_client_slot *slot, gb_command *command, gb_time_us now)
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
    (void)atomic_fetch_sub(&slot->queued, sizeof *command + command->as.send.payload.len);
    gb_free(node->allocator, command);
    return true;
}

void gb_node_answer_client(gb_node *node, gb_command *command, gb_time_us now)
{
    gb_client_slot *slot = client_slot(node, command->as.send.link);
    if (slot == NULL) {
        gb_free(node->allocator, command); /* the client has gone since */
    } else if (slot->waiting.count > 0) {
        gb_command_list_push(&slot->waiting, command);
    } else if (!client_send(node, slot, command, now)) {
        gb_command_list_push(&slot->waiting, command);
        gb_list_push_back(&node->clients.stalled, &slot->stalled);
    }
}

void gb_node_retry_answers(gb_node *node, gb_time_us now)
{
    GB_LIST_EACH_SAFE(at, following, &node->clients.stalled)
    {
        gb_client_slot *slot = GB_CONTAINER_OF(at, gb_client_slot, stalled);
        gb_command_list *waiting = &slot->waiting;
        for (gb_command *first; (first = waiting->first) != NULL;) {
            gb_command *next = first->next;
            if (!client_send(node, slot, first, now)) {
                break;
            }
            waiting->first = next;
            waiting->end = next == NULL ? &waiting->first : waiting->end;
            waiting->count--;
        }
        if (waiting->count == 0) {
            gb_list_remove(&slot->stalled);
        }
    }
}
