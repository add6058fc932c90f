/* SPDX-License-Identifier: Apache-2.0 */
/* members.h: publishing the list of members. Loop thread. */
#ifndef GB_NODE_MEMBERS_H
#define GB_NODE_MEMBERS_H

#include "node/node.h"

/* Replaces the published list. Without memory, `is_members_dirty` asks for another attempt. */
void gb_node_publish_members(gb_node *node);
/* A gb_command_work that publishes the list of members at once. Errors: GB_ENOMEM. */
gb_err gb_node_refresh_members(gb_node *node, void *unused, gb_time_us now);

#endif
