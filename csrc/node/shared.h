/* SPDX-License-Identifier: Apache-2.0 */
/* shared.h: reading and writing shared values. */
#ifndef GB_NODE_SHARED_H
#define GB_NODE_SHARED_H

#include "node/node.h"

/* Gives the engine the time of the wall clock. */
void gb_node_set_clock(gb_node *node);

#endif
