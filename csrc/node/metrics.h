/* SPDX-License-Identifier: Apache-2.0 */
/* metrics.h: collects the readings for a scrape. */
#ifndef GB_NODE_METRICS_H
#define GB_NODE_METRICS_H

#include "node/node.h"

/* Loop thread. Publishes that the loop is running, and whether the node serves. */
void gb_node_note_progress(gb_node *node, gb_time_us now);
/* NULL is allowed. */
void gb_node_free_scraper(gb_node *node, struct gb_scraper *scraper);

#endif
