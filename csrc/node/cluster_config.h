/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_config.h: following and reading the cluster configuration. */
#ifndef GB_NODE_CLUSTER_CONFIG_H
#define GB_NODE_CLUSTER_CONFIG_H

#include "node/node.h"

/* Loop thread. Gives the engine's settings to the node's limits and detector. */
void gb_node_follow_settings(gb_node *node);
/* The same, and replaces what gb_node_read_config returns. */
void gb_node_follow_config(gb_node *node, gb_time_us now);

#endif
