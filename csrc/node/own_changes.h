/* SPDX-License-Identifier: Apache-2.0 */
/* own_changes.h: the loop's side of the host's changes. */
#ifndef GB_NODE_OWN_CHANGES_H
#define GB_NODE_OWN_CHANGES_H

#include "node/node.h"

/* Own keys in the map, for the limit that gb_node_set checks. */
void gb_node_count_keys(gb_node *node);
/* Returns true if changes remain that can be applied right away. */
bool gb_node_apply_pending(gb_node *node, gb_time_us now);
/* Carries out gb_node_leave. */
void gb_node_drain(gb_node *node, gb_time_us now);
/* Begins the leave if a drain has ended, and returns whether it did. Handlers can write until then.
 */
bool gb_node_leave_if_drained(gb_node *node, gb_time_us now);

#endif
