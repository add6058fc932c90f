/* SPDX-License-Identifier: Apache-2.0 */
/* admission.h: limits on incoming connections. */
#ifndef GB_NODE_ADMISSION_H
#define GB_NODE_ADMISSION_H

#include "engine/core/authorizer.h"
#include "node/node.h"

/* Starts a listener under the node's connection limits. Errors: GB_EIO, GB_ENOMEM. */
gb_err gb_node_start_listener(gb_node *node, gb_listener *listener, uint8_t role);
/* Decides whether there is room for a client whose credentials were accepted.
 * Errors: GB_EREJECTED_FULL, with the reason in `out`. */
gb_err gb_node_admit_client(gb_node *node, const gb_conn *conn, gb_ruling *out);

#endif
