/* SPDX-License-Identifier: Apache-2.0 */
/* ring_tree.h: the push tree that every node computes from the rings, and which links are quiet
 * (docs/design/PUSH.md). */
#ifndef GB_ENGINE_REPLICATION_RING_TREE_H
#define GB_ENGINE_REPLICATION_RING_TREE_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"

/* Makes each link to a neighbour eager, lazy or quiet for the origin in `slot`, unless that was
 * done since the members last changed. Only while `tree.is_computed`. Without memory the links stay
 * as they are. */
void ring_tree_plan(gb_engine *e, uint32_t slot);
/* Whether an update of the origin's system or user lane is worth no send of its own on the link. */
bool gb_ring_tree_is_quiet(const gb_engine *e, const gb_link *link, uint32_t origin);
/* The slot of the neighbour on a shortest path to `goal` that omits `avoided`, or RING_NONE. */
uint16_t gb_ring_next_hop(gb_engine *e, uint16_t goal, uint16_t avoided);
/* A link to a neighbour has closed, or a request has changed a tree that follows zones. */
void ring_tree_note_fault(gb_engine *e);
/* A fault has ended at either end of the link. If the trees follow zones, the next update of each
 * origin undoes what GRAFT has changed on the link. */
void ring_tree_end_repairs(const gb_engine *e, gb_link *link);
/* Updates the state in `tree`, and asks the peers to begin or stop announcing everything. It is
 * JOB_TREE. */
void ring_tree_work(gb_engine *e);
/* Asserts the invariant of `tree.treeless`. */
void gb_ring_tree_check(const gb_engine *e);

#endif
