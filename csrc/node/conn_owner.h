/* SPDX-License-Identifier: Apache-2.0 */
/* conn_owner.h: passes connection events to the engine. */
#ifndef GB_NODE_CONN_OWNER_H
#define GB_NODE_CONN_OWNER_H

#include "node/node.h"

/* Initializes node->net so that its connections report to the node's engine. */
void gb_node_init_conns(gb_node *node);

#endif
