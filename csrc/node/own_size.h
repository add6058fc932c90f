/* SPDX-License-Identifier: Apache-2.0 */
/* own_size.h: a node's Cluster.MaxOwnSize, and its watch over the size of all own values. */
#ifndef GB_NODE_OWN_SIZE_H
#define GB_NODE_OWN_SIZE_H

#include "node/node.h"

/* Loop thread, for all of these. */

/* Chooses the limit from the cluster configuration and the node's own settings. */
void gb_node_follow_own_limit(gb_node *node);
/* Takes the limit from a configuration file, for the time until the node has its cluster's. */
void gb_node_use_own_limit(gb_node *node, const gb_config_entry *entries, uint32_t count);
/* Each turn calls it. It walks the owners only after much data has come, or while they are large.
 */
void gb_node_check_own_sizes(gb_node *node, gb_time_us now);

#endif
