/* SPDX-License-Identifier: Apache-2.0 */
/* joins.h: the calls of gb_node_join_through that wait for their outcome. */
#ifndef GB_TRANSPORT_NODE_JOINS_H
#define GB_TRANSPORT_NODE_JOINS_H

#include "net/endpoint_text.h"

/* Any thread. For the list of addresses, so that gb_node stays opaque to the caller. */
const gb_allocator *gb_node_join_allocator(const gb_node *node);
/* Any thread but the loop's. `count` is at least 1. If `id` is NULL, it is gb_bridge_join_through.
 * Errors: as gb_node_join_through. */
gb_err gb_node_start_join(gb_node *node, const gb_endpoint *addresses, uint32_t count,
                          uint64_t timeout_us, uint64_t *id, gb_err_info *info);

/* Loop thread. Call it before the event is queued. It does not change the engine. */
void gb_node_joins_observe(gb_node *node, const gb_event *event);
/* Loop thread. Ends the calls that are complete or out of time, after the members are published. */
void gb_node_advance_joins(gb_node *node, gb_time_us now);
/* Loop thread. UINT64_MAX if no call waits. */
gb_time_us gb_node_joins_deadline(const gb_node *node);
/* Loop thread. Does nothing if `id` is not a waiting join. */
void gb_node_cancel_join(gb_node *node, uint64_t id, gb_time_us now);
void gb_node_free_joins(gb_node *node);

#endif
