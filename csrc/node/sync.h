/* SPDX-License-Identifier: Apache-2.0 */
/* sync.h: waiting until changes are on disk. */
#ifndef GB_NODE_SYNC_H
#define GB_NODE_SYNC_H

#include "node/node.h"

/* Starts or continues a round for the calls of gb_node_sync that wait. */
void gb_node_advance_sync(gb_node *node);
/* The store's `synced` hook. `user` is the node. */
void gb_node_on_synced(void *user, int status, int shared_status);

#endif
