/* SPDX-License-Identifier: Apache-2.0 */
/* refusals.h: connections that were refused for their credentials. */
#ifndef GB_NODE_REFUSALS_H
#define GB_NODE_REFUSALS_H

#include "node/node.h"

/* Loop thread. Counts a refusal, and reports it to the host at a bounded rate. Does not call the
 * engine. */
void gb_node_report_refusal(gb_node *node, const gb_refusal *refusal);

#endif
