/* SPDX-License-Identifier: Apache-2.0 */
/* inventory.h: compares a joining node's table with those of its peers.
 *
 * The versions of lanes cannot show that a table is complete, because a key moves to another lane
 * whenever its holders change. So a node that has the lanes tells each peer which writes it has
 * seen, and the peer answers with the ids of the others in its table. That list is fixed, so
 * further writes do not prolong the wait. Tests/model/sync.pml checks the rule. */
#ifndef GB_ENGINE_SHARED_INVENTORY_H
#define GB_ENGINE_SHARED_INVENTORY_H

#include "engine/core/link.h"

/* Asks the peers as needed. Returns whether each write that they have listed is in this node's
 * table or obsolete. If not, `*due_at` gets the time for the next call, or GB_NO_TIME. */
bool gb_inventory_is_complete(gb_engine *e, gb_time_us *due_at);
/* Drops what the link's peer has listed, so that it is asked again. */
void gb_inventory_forget(gb_link *link);
/* Answers the oldest SEEN frames, at a pace that leaves the loop most of its time. Returns the time
 * for the next call, or GB_NO_TIME. */
gb_time_us gb_inventory_answer_due(gb_engine *e);
/* Handles INVENTORY, and keeps a SEEN for gb_inventory_answer_due. */
void gb_inventory_receive(gb_engine *e, gb_link *link, const gb_frame *frame);

#endif
