/* SPDX-License-Identifier: Apache-2.0 */
/* detection.c: runs the built-in failure detector between a node's engine and its event queue. */
#include "node/detection.h"

#include "state/map.h"

gb_err gb_node_open_detector(gb_node *node, const gb_node_options *options, gb_err_info *info)
{
    if (options->detector == NULL) {
        return GB_OK;
    }
    gb_err err = gb_detector_open(options->detector, &options->settings, node->allocator,
                                  &node->detector, info);
    node->health.detector = node->detector;
    return err;
}

gb_err gb_bridge_report_health(gb_node *node, const gb_bridge_detector_work *work,
                               const gb_bridge_link *links, size_t count)
{
    return gb_health_put(&node->health, work, links, count);
}

bool gb_node_detect(gb_node *node, const gb_event *event)
{
    gb_detector_handle(node->detector, event);
    if (event->kind == GB_EVENT_MEMBER) {
        return gb_member_is_provisional(event->flags, event->status);
    }
    return event->kind >= GB_EVENT_LINK_OPENED && event->kind <= GB_EVENT_BURIED;
}

static void replay_members(gb_node *node, gb_time_us now)
{
    gb_member member;
    for (uint32_t slot = 0; slot < gb_map_slot_end(node->map); slot++) {
        if (!gb_engine_member_in(node->engine, slot, &member)) {
            continue;
        }
        const gb_event event = {.kind = GB_EVENT_MEMBER,
                                .time_us = now,
                                .name = member.name,
                                .generation = member.generation,
                                .incarnation = member.incarnation,
                                .status = member.status,
                                .change = GB_CHANGE_UPDATED,
                                .flags = member.flags};
        gb_detector_handle(node->detector, &event);
    }
}

bool gb_node_run_detector(gb_node *node, gb_time_us now)
{
    if (gb_detector_needs_members(node->detector)) {
        replay_members(node, now);
    }
    bool has_acted = false;
    for (gb_action action; gb_detector_action_next(node->detector, &action);) {
        gb_engine_act(node->engine, now, &action);
        node->is_members_dirty = node->is_members_dirty || action.kind != GB_ACT_TICK;
        has_acted = true;
    }
    return has_acted;
}
