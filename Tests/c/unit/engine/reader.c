/* SPDX-License-Identifier: Apache-2.0 */
#include "reader.h"

#include <goferbroke/messaging.h>

#include <stdio.h>

#define S(text) gb_slice_from_str(text)

static bool finds(world *w, uint32_t index, gb_lane lane, const char *group, const char *key,
                  const char *value)
{
    gb_record *record = NULL;
    if (gb_map_read_value(gb_engine_map(w->nodes[index].engine), S("node-1"), lane, S(group),
                          S(key), w->now, &record, NULL) != GB_OK) {
        return false;
    }
    bool is_equal = value == NULL || gb_slice_equal(gb_record_value(record), S(value));
    gb_record_release(w->allocator, record);
    return is_equal;
}

bool reader_finds(world *w, uint32_t index, const char *key, const char *value)
{
    return finds(w, index, GB_LANE_USER, "g", key, value);
}

bool reader_finds_role(world *w, uint32_t index)
{
    return finds(w, index, GB_LANE_MEMBERSHIP, GB_GROUP_TAGS, "role", NULL);
}

void reader_set_lease(world *w, const char *key, uint32_t ttl_ms)
{
    gb_test *t = w->test;
    expect_ok(gb_engine_set(w->nodes[1].engine, w->now, GB_LANE_USER, S("g"), S(key),
                            GB_VALUE_STRING, S("lease"), ttl_ms));
    world_flush(w, 1);
}

void reader_on_event(world_node *node, const gb_event *event, void *user)
{
    reader *seen = (reader *)user + node->index;
    if (!gb_slice_equal(event->name, S("node-1"))) {
        return;
    }
    if (event->kind == GB_EVENT_DELTA && event->lane == GB_LANE_USER) {
        seen->set_count += event->record != NULL ? 1 : 0;
        seen->delete_count += event->record == NULL ? 1 : 0;
        seen->deleted_at = event->record == NULL ? event->time_us : seen->deleted_at;
    }
    if (event->kind != GB_EVENT_MEMBER || event->status >= GB_STATUS_DEAD || node->index == 1) {
        return;
    }
    bool is_for_detector =
        node->world->options.has_detector && gb_member_is_provisional(event->flags, event->status);
    seen->untagged_count += is_for_detector || reader_finds_role(node->world, node->index) ? 0 : 1;
    if (event->change == GB_CHANGE_RESTARTED) {
        seen->restart_count++;
        (void)snprintf(seen->restart_host, sizeof seen->restart_host, "%.*s", (int)event->host.len,
                       (const char *)event->host.base);
    }
}
