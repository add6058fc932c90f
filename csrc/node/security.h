/* SPDX-License-Identifier: Apache-2.0 */
/* security.h: credentials in force, and their status. */
#ifndef GB_NODE_SECURITY_H
#define GB_NODE_SECURITY_H

#include "node/node.h"

/* The steps of opening, in order: load the credentials (errors: as gb_reloader_open), hand them to
 * the new engine, and follow their changes once the loop knows the node. */
gb_err gb_node_open_security(gb_node *node, const gb_node_options *options, gb_err_info *info);
void gb_node_secure_engine(gb_node *node);
void gb_node_follow_security(gb_node *node);
/* Loop thread. Puts reloaded credentials in force, and closes the connections that they forbid. */
void gb_node_apply_security(gb_node *node);

#endif
