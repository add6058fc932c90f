/* SPDX-License-Identifier: Apache-2.0 */
/* origin_tree.h: the tree that every node computes for an origin (docs/design/PUSH.md).
 *
 * All members are given as slots. Each function searches only as far as its answer needs, and the
 * answers do not depend on the order of the calls. */
#ifndef GB_ENGINE_OVERLAY_ORIGIN_TREE_H
#define GB_ENGINE_OVERLAY_ORIGIN_TREE_H

#include <goferbroke/alloc.h>

#include "engine/overlay/zones.h"

/* The links that a tree may use. */
typedef struct gb_tree_graph {
    const uint16_t *neighbours; /* see ring_update_neighbours */
    const gb_zones *zones;      /* NULL: all members count as one zone */
    uint32_t slot_count;
    uint16_t avoided; /* a member that the tree omits, or RING_NONE; only without zones */
    bool is_mesh;     /* without zones, the tree is a star */
} gb_tree_graph;

typedef struct gb_origin_tree gb_origin_tree;

/* Lends the engine's tables until the members change. Returns false if they have just changed, or
 * without memory. */
bool gb_origin_tree_graph(gb_engine *e, gb_tree_graph *out);
/* Returns an owned tree that borrows the graph's tables until it is closed. Returns NULL if the
 * origin is not on the rings, or without memory. */
gb_origin_tree *gb_origin_tree_open(const gb_allocator *allocator, const gb_tree_graph *graph,
                                    uint32_t origin);
/* NULL is allowed. */
void gb_origin_tree_close(gb_origin_tree *tree);
/* The origin is its own parent. RING_NONE: the slot is not in the tree. */
uint16_t gb_origin_tree_parent(gb_origin_tree *tree, uint16_t slot);
/* Whether `member` is a leaf to which `sender` announces updates. `member` must be in the tree. */
bool gb_origin_tree_is_backup(gb_origin_tree *tree, uint16_t sender, uint16_t member);
/* Lists all members, parents first. Begin with the origin; RING_NONE follows the last member. */
uint16_t gb_origin_tree_next(gb_origin_tree *tree, uint16_t member);
/* How often the tree has read a member's neighbours, as a measure of its work. */
uint32_t gb_origin_tree_visit_count(const gb_origin_tree *tree);

#endif
