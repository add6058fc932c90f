/* SPDX-License-Identifier: Apache-2.0 */
/* poller.h: what a node has in the list of its gb_poller. */
#ifndef GB_TRANSPORT_HANDOFF_POLLER_H
#define GB_TRANSPORT_HANDOFF_POLLER_H

#include <goferbroke/node.h>

typedef struct gb_poll_entry gb_poll_entry;

/* Errors: GB_ENOMEM. */
gb_err gb_poll_entry_open(gb_poller *poller, gb_node *node, gb_poll_entry **out);
/* Nobody tells of it any more. gb_poller_wait does not return its node from now on. */
void gb_poll_entry_close(gb_poll_entry *entry);
/* Any thread: let gb_poller_wait return the node, once, however often this is called before it
 * does. */
void gb_poll_entry_tell(gb_poll_entry *entry);

#endif
