/* SPDX-License-Identifier: Apache-2.0 */
/* problems.h: the facts behind the node's problems. */
#ifndef GB_NODE_PROBLEMS_H
#define GB_NODE_PROBLEMS_H

#include "node/node.h"

/* Finds the problems that exist at the start, once the node has its engine. */
void gb_node_start_checks(gb_node *node);
/* Loop thread, as the rest. It does not call the engine. */
void gb_node_check_event(gb_node *node, const gb_event *event);
/* After a reload of the credentials, with its result. */
void gb_node_check_security(gb_node *node, const gb_err_info *reload);
/* Before `next` replaces the credentials. A problem is logged only when it begins, so this ends
 * those that will name other lines of the token file. */
void gb_node_end_token_problems(gb_node *node, const gb_security *next);
/* After the engine's settings may have changed. */
void gb_node_check_settings(gb_node *node);
/* The shared values have changed. It does not call the engine. */
void gb_node_note_shared(gb_node *node);
/* At the start of each flush, so that the answers of that flush include the result. */
void gb_node_check_lateness(gb_node *node, gb_time_us now);
/* Runs the checks that are due, and stages GB_EVENT_PROBLEM. */
void gb_node_run_checks(gb_node *node, gb_time_us now);
gb_time_us gb_node_checks_deadline(const gb_node *node);
/* The GB_BRIDGE_NETWORK_… in force for this node. */
uint32_t gb_node_network_type(const gb_node *node);

#endif
