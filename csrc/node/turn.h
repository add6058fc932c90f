/* SPDX-License-Identifier: Apache-2.0 */
/* turn.h: the loop's side: commands, flushing the engine. */
#ifndef GB_NODE_TURN_H
#define GB_NODE_TURN_H

#include "node/node.h"

/* What was posted: attach, commands, own changes, close. */
void gb_node_process(gb_loop_task *task);
/* Effects out, views and events published, next deadline set. */
void gb_node_flush(gb_loop_task *task);

#endif
