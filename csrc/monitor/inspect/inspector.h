/* SPDX-License-Identifier: Apache-2.0 */
/* inspector.h: answers GB_TOPIC_INSPECT for `gofer doctor`, `reachability` and `trace`.
 *
 * It runs on the loop's thread. It has no deadline between requests, and no memory except for the
 * latest trace marks. docs/protocol/EXTENSIONS.md describes the messages. */
#ifndef GB_TRANSPORT_INSPECT_INSPECTOR_H
#define GB_TRANSPORT_INSPECT_INSPECTOR_H

#include <goferbroke/diagnostics.h>

#include "monitor/inspect/json_writer.h"

/* Checks and traces that wait at one time. More are refused with GB_EOVERLOADED. */
#define GB_INSPECTIONS_MAX 32

/* What only the node knows. */
typedef struct gb_inspector_hooks {
    /* Writes the fields of a report, except for "check". */
    void (*write_report)(void *user, gb_json_writer *w, gb_time_us now);
    bool (*has_tls)(void *user);
    /* As gb_node_is_revoked. */
    bool (*is_revoked)(void *user, gb_slice status);
} gb_inspector_hooks;

typedef struct gb_inspector {
    const gb_allocator *allocator;
    gb_engine *engine;
    gb_slice name; /* of this node */
    const gb_inspector_hooks *hooks;
    void *user;
    struct gb_inspection *inspections;
    struct gb_arrival *arrivals; /* of trace marks, newest first */
    uint64_t call_count;         /* of its own calls */
} gb_inspector;

/* Reserves the topic in `engine`. All arguments must stay valid while the inspector is in use. */
void gb_inspector_init(gb_inspector *inspector, const gb_allocator *allocator, gb_engine *engine,
                       gb_slice name, const gb_inspector_hooks *hooks, void *user);
/* Does not use the engine. A zeroed inspector is allowed. */
void gb_inspector_deinit(gb_inspector *inspector);

/* Takes GB_EVENT_TRACE, and each event for which gb_event_is_reserved is true. A flush of the
 * engine must follow. */
void gb_inspector_handle(gb_inspector *inspector, const gb_event *event, gb_time_us now);
/* When gb_inspector_run has work; UINT64_MAX if it has none. */
gb_time_us gb_inspector_deadline(const gb_inspector *inspector);
/* Does the work that is due. A flush of the engine must follow. */
void gb_inspector_run(gb_inspector *inspector, gb_time_us now);

/* The name of a GB_REFUSAL_… in JSON; NULL beyond the last. */
const char *gb_inspector_refusal_name(size_t reason);

#endif
