/* SPDX-License-Identifier: Apache-2.0 */
/* detection.h: runs the built-in failure detector. */
#ifndef GB_NODE_DETECTION_H
#define GB_NODE_DETECTION_H

#include "node/node.h"

/* Opens the built-in detector if the options ask for it. Errors: as gb_detector_open.
 */
gb_err gb_node_open_detector(gb_node *node, const gb_node_options *options, gb_err_info *info);
/* Gives an event to node->detector. Returns true if the event is not for the host. */
bool gb_node_detect(gb_node *node, const gb_event *event);
/* Carries out the actions of node->detector, and returns whether there were any. */
bool gb_node_run_detector(gb_node *node, gb_time_us now);

#endif
