/* SPDX-License-Identifier: Apache-2.0 */
/* hook.h: serving clients on the loop. */
#ifndef GB_NODE_HOOK_H
#define GB_NODE_HOOK_H

#include "node/node.h"

/* Loop thread. Returns true if the hook has served the event. */
bool gb_node_offer_event(gb_node *node, const gb_event *event, uint64_t queued_count);

#endif
