/* SPDX-License-Identifier: Apache-2.0 */
/* footprint.h: gives memory and disk space back when a node's data has shrunk. The loop's thread.
 */
#ifndef GB_NODE_FOOTPRINT_H
#define GB_NODE_FOOTPRINT_H

#include <goferbroke/node.h>

/* Call within a second of each change of the map, and at `check_at`. */
void gb_node_follow_footprint(gb_node *node, gb_time_us now);

#endif
