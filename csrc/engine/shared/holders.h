/* SPDX-License-Identifier: Apache-2.0 */
/* holders.h: keeps each winner of a shared table published by two live members, in two zones if the
 * members have the tag `zone` with at least two values.
 *
 * A holder is a live member that keeps the table and has the winner in its own lane. Every node
 * decides from its own copy of the map, so no messages are needed. Too many holders do no harm, and
 * the extra ones withdraw. */
#ifndef GB_ENGINE_SHARED_HOLDERS_H
#define GB_ENGINE_SHARED_HOLDERS_H

#include "engine/shared/table.h"

/* A lane keeps a withdrawn key for Cluster.TombstoneGrace. Copies stop at this many keys, which
 * leaves room below GB_KEYS_PER_PARTICIPANT_MAX for the node's own values and for purges. */
#define GB_HOLDERS_LANE_KEYS_MAX 850000u
/* One flush reviews, publishes or drops about this many copies, which takes a few milliseconds. */
#define GB_HOLDERS_BATCH 2048u
/* The next batch follows as soon as the host has had a turn. */
#define GB_HOLDERS_BATCH_PAUSE 1u

/* Call before gb_shared_deinit. */
void gb_holders_deinit(gb_engine *e, gb_shared_table *table);
/* Asserts that each entry that needs a copy from this node will be reviewed. */
void gb_holders_check(const gb_engine *e, const gb_shared_table *table);

/* Call after merging each change of a lane under the entry's key. `record` is what the lane has
 * now, or NULL. `publisher` is NULL if the winner came from no lane. Publishes nothing. */
void gb_holders_note(const gb_engine *e, gb_shared_table *table, gb_shared_entry *entry,
                     const gb_participant *publisher, const gb_record *record);
/* Publishes or withdraws this node's copies of the entries that have changed, or whose
 * publishers have. Returns when to call it again if nothing changes before. */
gb_time_us gb_holders_act(gb_engine *e, gb_shared_table *table);
/* The number of other holders, which may be too low above 2. */
uint32_t gb_holders_count(const gb_engine *e, const gb_shared_table *table, gb_shared_entry *entry);
/* Whether two live members hold it, or this node if no other member can. */
bool gb_holders_are_enough(const gb_engine *e, const gb_shared_table *table,
                           gb_shared_entry *entry);
/* Whether a member is suspect or dead, and may therefore have writes that this node lacks. */
bool gb_holders_misses_member(const gb_engine *e);
/* Whether all other members are suspect or dead. */
bool gb_holders_is_cut_off(const gb_engine *e);
/* Errors: as gb_engine_set. */
gb_err gb_holders_publish(gb_engine *e, const gb_shared_table *table, const gb_shared_entry *entry);
/* Before a leave: publishes the entries that have no other holder, so that the leave delivers them.
 */
void gb_holders_hand_over(gb_engine *e, gb_shared_table *table);
/* Right after gb_holders_act: whether it has looked at every entry, and each is in some lane. */
bool gb_holders_have_all(const gb_shared_table *table);
/* Whether a peer and this node have yet to compare what they have. The peer may be joining. */
bool gb_holders_has_new_link(const gb_engine *e);
/* The number of other live members that keep the table and sort before this node by name, counted
 * up to `most`. */
uint32_t gb_holders_place(const gb_engine *e, const gb_shared_table *table, uint32_t most);

#endif
