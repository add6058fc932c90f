/* SPDX-License-Identifier: Apache-2.0 */
/* restore.h: gives the stored values to a new engine. */
#ifndef GB_NODE_RESTORE_H
#define GB_NODE_RESTORE_H

#include "node/node.h"

/* While the node is being opened, gives the engine all that the data directory holds.
 * Errors: GB_ESTORE, GB_ENOMEM. */
gb_err gb_node_restore(gb_node *node, const gb_node_options *options, gb_err_info *info);

#endif
