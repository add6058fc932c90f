/* SPDX-License-Identifier: Apache-2.0 */
/* inspection.h: answers to the surveys and traces of other members. */
#ifndef GB_NODE_INSPECTION_H
#define GB_NODE_INSPECTION_H

#include "node/node.h"

/* Call it when the engine is open. */
void gb_node_open_inspector(gb_node *node, const gb_node_options *options);
/* Gives an event to the inspector. Returns true if the event is not for the host. */
bool gb_node_inspect(gb_node *node, const gb_event *event);
/* Call it in each turn. It needs no timer, because a node with links has heartbeats. */
void gb_node_sample_links(gb_node *node, gb_time_us now);

#endif
