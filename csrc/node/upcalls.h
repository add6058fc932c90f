/* SPDX-License-Identifier: Apache-2.0 */
/* upcalls.h: the only function of turn.c that a lower module calls. README.md says why. */
#ifndef GB_NODE_UPCALLS_H
#define GB_NODE_UPCALLS_H

#include "node/node.h"

/* An event of the engine's: queued for the host, and what it means here done. */
void gb_node_notify(gb_node *node, const gb_event *event);

#endif
