/* SPDX-License-Identifier: Apache-2.0 */
/* traversal.h: hole punches and tunnels. */
#ifndef GB_NODE_TRAVERSAL_H
#define GB_NODE_TRAVERSAL_H

#include "node/node.h"

/* Turns NAT traversal on in the new engine, unless the options or a loopback address
 * rule it out. */
void gb_node_enable_traversal(gb_node *node);
/* Loop thread. Carries out an effect of NAT traversal. */
void gb_node_traversal_effect(gb_node *node, gb_effect *effect);

#endif
