/* SPDX-License-Identifier: Apache-2.0 */
/* episodes.h: how often other members were gone and came back, for reports and `gofer explain`.
 *
 * No decision of the protocol reads it. It is not synchronized. */
#ifndef GB_MONITOR_INSPECT_EPISODES_H
#define GB_MONITOR_INSPECT_EPISODES_H

#include <goferbroke/event.h>
#include <goferbroke_bridge.h>

#include "monitor/inspect/json_writer.h"

/* An episode is forgotten this long after its end. */
#define GB_EPISODES_WINDOW_US UINT64_C(300000000)
#define GB_EPISODES_MEMBERS_MAX 32
/* Of each kind, for each member. A new one replaces the oldest. */
#define GB_EPISODES_COUNT_MAX 16

/* Set `allocator`, and zero the rest. */
typedef struct gb_episodes {
    const gb_allocator *allocator;
    struct gb_member_history *members[GB_EPISODES_MEMBERS_MAX];
    size_t count;
} gb_episodes;

void gb_episodes_deinit(gb_episodes *history);
/* Takes a GB_EVENT_MEMBER. Without memory, it remembers nothing of a new member. */
void gb_episodes_note(gb_episodes *history, const gb_event *event);
gb_bridge_history gb_episodes_read(const gb_episodes *history, gb_slice name, gb_time_us now);
/* Writes the field "episodes" of a report. It leaves out single episodes, which are routine. */
void gb_episodes_write(const gb_episodes *history, gb_json_writer *w, gb_time_us now);

#endif
