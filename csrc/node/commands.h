/* SPDX-License-Identifier: Apache-2.0 */
/* commands.h: what threads of the host post. */
#ifndef GB_NODE_COMMANDS_H
#define GB_NODE_COMMANDS_H

#include "node/node.h"

/* A zeroed command with room for `bytes_size` bytes; NULL: no memory. */
gb_command *gb_command_make(gb_node *node, gb_command_kind kind, size_t bytes_size);
/* Copies `bytes` to `*at`, and advances that. */
gb_slice gb_command_copy(uint8_t **at, gb_slice bytes);
/* Takes `command`, also on failure. Errors: GB_EFULL. */
gb_err gb_command_post(gb_node *node, gb_command *command);
/* Runs `work` on the loop, and returns its result. Inside a gb_bridge_job it runs at once.
 * Further errors: GB_ECLOSED, GB_EBUSY (elsewhere on the loop's thread), GB_EFULL, GB_ENOMEM. */
gb_err gb_command_run(gb_node *node, gb_command_work *work, void *argument);
/* Checks a user change and leaves it for the loop, without waking that. A change of type
 * GB_VALUE_TOMBSTONE deletes. Errors: as gb_node_set and gb_node_delete. */
gb_err gb_node_put_change(gb_node *node, const gb_delta *change, uint32_t flags);

#endif
