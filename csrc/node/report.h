/* SPDX-License-Identifier: Apache-2.0 */
/* report.h: the node's facts for a survey. */
#ifndef GB_NODE_REPORT_H
#define GB_NODE_REPORT_H

#include "node/node.h"

/* Notes the start of the node. */
void gb_node_begin_reports(gb_node *node);
/* Loop thread. See gb_inspector_hooks. */
void gb_node_write_report(gb_node *node, gb_json_writer *w, gb_time_us now);

#endif
