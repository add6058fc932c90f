/* SPDX-License-Identifier: Apache-2.0 */
/* holders.h: keeps each winner of a shared table published by two live members.
 *
 * A holder is a live member that keeps the table and has the winner in its own lane. Every node
 * decides from its own copy of the map, so no messages are needed. Too many holders do no harm, and
 * the extra ones withdraw. */
#ifndef GB_ENGINE_SHARED_HOLDERS_H
#define GB_ENGINE_SHARED_HOLDERS_H

#include "engine/shared/table.h"

/* Counts the other holders of each entry. Costs one pass over the members and the copies. */
void gb_holders_count(const gb_engine *e, gb_shared_table *table);
/* After gb_holders_count: publishes or withdraws this node's copies. Returns when to call both
 * again if nothing changes before. */
gb_time_us gb_holders_act(gb_engine *e, gb_shared_table *table);
/* Before a leave: publishes the entries that have no other holder, so that the leave delivers them.
 */
void gb_holders_hand_over(gb_engine *e, gb_shared_table *table);

#endif
