/* SPDX-License-Identifier: Apache-2.0 */
/* footprint.h: gives memory and disk space back when a node's data has shrunk. The loop's thread.
 */
#ifndef GB_NODE_FOOTPRINT_H
#define GB_NODE_FOOTPRINT_H

#include <goferbroke/node.h>

typedef struct gb_footprint {
    uint64_t peak_size;    /* of the map, since the heap was last trimmed */
    uint64_t checked_size; /* of the map, at the latest peak or check */
    gb_time_us check_at;   /* UINT64_MAX: none is planned */
} gb_footprint;

/* Call within a second of each change of the map, and at `check_at`. */
void gb_node_follow_footprint(gb_node *node, gb_time_us now);

#endif
