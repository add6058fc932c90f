/* SPDX-License-Identifier: Apache-2.0 */
/* read.h: what threads of the host read. */
#ifndef GB_NODE_READ_H
#define GB_NODE_READ_H

#include "node/node.h"

/* Any thread: the own change that waits for a key, for the loop or for its version;
 * referenced for the caller. NULL: none. */
gb_record *gb_node_find_waiting(gb_node *node, gb_lane lane, gb_slice group, gb_slice key);

#endif
