/* SPDX-License-Identifier: Apache-2.0 */
/* node.c: small helpers that the other files of this folder share. */
#include "node/node.h"

#include "engine/shared/values.h"
#include "net/address.h"
#include "platform/err_info.h"

void gb_command_list_init(gb_command_list *list)
{
    list->first = NULL;
    list->end = &list->first;
    list->count = 0;
}

void gb_command_list_push(gb_command_list *list, gb_command *command)
{
    command->next = NULL;
    *list->end = command;
    list->end = &command->next;
    list->count++;
}

gb_command *gb_command_list_pop(gb_command_list *list)
{
    gb_command *command = list->first;
    if (command != NULL) {
        list->first = command->next;
        list->count--;
        if (list->first == NULL) {
            list->end = &list->first;
        }
    }
    return command;
}

gb_err gb_node_fail_inherited(gb_err_info *info)
{
    return gb_err_info_set(info, GB_ECLOSED, 0,
                           "the node belongs to the parent process; open nodes after fork");
}

void gb_node_mark_dirty(gb_node *node)
{
    if (node->state == GB_NODE_RUNNING && !gb_list_node_is_linked(&node->task.dirty)) {
        gb_list_push_back(&node->loop->dirty, &node->task.dirty);
    }
}

void gb_node_notify_limit(gb_node *node, gb_err code, const char *text)
{
    const gb_event event = {
        .kind = GB_EVENT_LIMIT,
        .time_us = gb_now(),
        .code = code,
        .text = gb_slice_from_str(text),
    };
    gb_check_limit(&node->problems, &event);
    (void)gb_event_queue_stage(&node->events, &event);
    gb_node_mark_dirty(node);
}

void gb_node_reclaim(void *user, void (*release)(const gb_allocator *, void *), void *object)
{
    gb_node *node = user;
    gb_epoch_retire(&node->epoch, release, object);
}

void gb_node_check_gone(gb_node *node)
{
    if (node->state != GB_NODE_CLOSING || node->net.conn_count > 0 ||
        node->member_door.has_handle || node->client_door.has_handle ||
        node->socket_door.has_handle || (node->store != NULL && gb_store_is_running(node->store)) ||
        node->seed_reader.is_running) {
        return;
    }
    (void)pthread_mutex_lock(&node->loop->mutex);
    if (atomic_load(&node->task.is_posted)) {
        (void)pthread_mutex_unlock(&node->loop->mutex);
        return;
    }
    node->state = GB_NODE_GONE;
    node->is_gone = true;
    (void)pthread_cond_broadcast(&node->loop->changed);
    (void)pthread_mutex_unlock(&node->loop->mutex);
}

void gb_node_unlink_socket(gb_node *node)
{
    if (node->socket_inode != 0) {
        gb_unlink_unix(node->socket_path, node->socket_device, node->socket_inode);
        node->socket_inode = 0;
    }
}

void gb_node_set_limits(gb_node *node, const gb_engine_settings *settings)
{
    uint32_t keys = settings->key_count_max;
    uint32_t value = settings->value_size_max;
    atomic_store(&node->key_count_max, keys == 0 || keys > GB_KEYS_PER_PARTICIPANT_MAX
                                           ? GB_KEYS_PER_PARTICIPANT_MAX
                                           : keys);
    atomic_store(&node->value_size_max,
                 value == 0 || value > GB_VALUE_SIZE_MAX ? (uint32_t)GB_VALUE_SIZE_MAX : value);
    atomic_store(&node->leave_timeout_us, settings->leave_timeout_us);
}

static bool stop_at_once(void *user, const gb_config_entry *entry)
{
    (void)user;
    (void)entry;
    return false;
}

bool gb_node_is_config_settled(const gb_node *node)
{
    return gb_engine_visit_config(node->engine, stop_at_once, NULL);
}
