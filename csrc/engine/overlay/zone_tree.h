/* SPDX-License-Identifier: Apache-2.0 */
/* zone_tree.h: an origin's tree that enters every other zone once. Updates and calls follow it. */
#ifndef GB_ENGINE_OVERLAY_ZONE_TREE_H
#define GB_ENGINE_OVERLAY_ZONE_TREE_H

#include <goferbroke/engine.h>

#include "engine/core/context.h"

/* A member's place in one origin's tree. All numbers are slots. */
typedef struct gb_zone_place {
    uint16_t parent; /* RING_NONE: not in the tree; the origin is its own parent */
    uint16_t branch; /* the child of the origin that it descends from */
    uint16_t limb;   /* the child of its zone's entry that it descends from; an entry has itself */
    uint16_t backup; /* of a leaf: the neighbour that announces to it; RING_NONE: all do */
    bool is_relay;
    bool is_guarded; /* of a limb: one of its leaves has a backup in another branch */
} gb_zone_place;

typedef struct gb_zone_tree {
    gb_zone_place *places; /* by slot; NULL: there is no tree */
    uint16_t *order;       /* its members, parents first, beginning with the origin */
    uint32_t count;
} gb_zone_tree;

/* Only while zones_are_current. Returns false and no tree if the members have just changed, if the
 * origin is not a live member, or without memory. */
bool zone_tree_search(gb_engine *e, uint32_t origin, gb_zone_tree *out);
/* Sets `backup` of each leaf. */
void zone_tree_choose_backups(const gb_engine *e, gb_zone_tree *tree);
void zone_tree_free(const gb_engine *e, gb_zone_tree *tree);

#endif
