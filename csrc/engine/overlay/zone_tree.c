/* SPDX-License-Identifier: Apache-2.0 */
/* zone_tree.c: an origin's tree that enters every other zone once.
 *
 * The search fills the origin's zone breadth first. It then takes the members in that order, and
 * whenever one has a neighbour in a zone that is still empty, that neighbour becomes the zone's
 * entry and fills it. So a zone that has any link to the origin's zone is one crossing away. The
 * result depends on the rings only, and not on a node's own slots. */
#include "engine/overlay/zone_tree.h"

#include "engine/overlay/rings.h"
#include "engine/overlay/zones.h"
#include "platform/alloc.h"

#define DEGREE (ZONE_DEGREE + RING_DEGREE)

/* Those on the zone's rings come first. A member that is alone in its zone is its own neighbour. */
static uint16_t neighbour_of(const gb_engine *e, uint16_t slot, size_t i)
{
    return i < ZONE_DEGREE ? e->rings.zones->members[slot].neighbours[i]
                           : e->rings.neighbours[slot * RING_DEGREE + i - ZONE_DEGREE];
}

static bool share_zone(const gb_engine *e, uint16_t a, uint16_t b)
{
    return e->rings.zones->members[a].zone == e->rings.zones->members[b].zone;
}

static void attach(gb_zone_tree *tree, uint16_t from, uint16_t to, bool starts_limb)
{
    gb_zone_place *parent = &tree->places[from];
    tree->places[to] = (gb_zone_place){.parent = from,
                                       .branch = parent->parent == from ? to : parent->branch,
                                       .limb = starts_limb ? to : parent->limb,
                                       .backup = RING_NONE};
    parent->is_relay = true;
    tree->order[tree->count++] = to;
}

/* Adds the whole zone of the member that was attached last. */
static void fill_zone(const gb_engine *e, gb_zone_tree *tree)
{
    uint16_t entry = tree->order[tree->count - 1];
    for (uint32_t next = tree->count - 1; next < tree->count; next++) {
        uint16_t from = tree->order[next];
        for (size_t i = 0; i < DEGREE; i++) {
            uint16_t to = neighbour_of(e, from, i);
            if (tree->places[to].parent == RING_NONE && share_zone(e, from, to)) {
                attach(tree, from, to, from == entry);
            }
        }
    }
}

bool zone_tree_search(gb_engine *e, uint32_t origin, gb_zone_tree *out)
{
    *out = (gb_zone_tree){0};
    const gb_zones *zones = e->rings.zones;
    if (e->rings.is_ring_dirty || origin >= zones->slot_count ||
        zones->members[origin].zone == RING_NONE || !ring_update_neighbours(e)) {
        return false;
    }
    uint32_t slots = e->members.peer_count;
    out->places = gb_alloc_array(e->allocator, slots, sizeof *out->places);
    out->order = gb_alloc_array(e->allocator, slots, sizeof *out->order);
    if (out->places == NULL || out->order == NULL) {
        zone_tree_free(e, out);
        return false;
    }
    for (uint32_t slot = 0; slot < slots; slot++) {
        out->places[slot] = (gb_zone_place){.parent = RING_NONE};
    }
    out->places[origin].parent = (uint16_t)origin;
    attach(out, (uint16_t)origin, (uint16_t)origin, true);
    fill_zone(e, out);
    for (uint32_t next = 0; next < out->count; next++) {
        uint16_t from = out->order[next];
        for (size_t i = ZONE_DEGREE; i < DEGREE; i++) {
            uint16_t to = neighbour_of(e, from, i);
            if (out->places[to].parent == RING_NONE) {
                attach(out, from, to, true);
                fill_zone(e, out);
            }
        }
    }
    return true;
}

typedef enum backup_kind {
    BACKUP_NEAR_ORIGIN, /* in another branch, and in the origin's zone */
    BACKUP_OTHER_BRANCH,
    BACKUP_OTHER_LIMB, /* in the leaf's own zone */
} backup_kind;

/* The first neighbour of that kind, or RING_NONE. */
static uint16_t find_backup(const gb_engine *e, const gb_zone_tree *tree, uint16_t leaf,
                            backup_kind kind)
{
    const gb_zone_place *own = &tree->places[leaf];
    for (size_t i = 0; i < DEGREE; i++) {
        uint16_t other = neighbour_of(e, leaf, i);
        bool fits = kind == BACKUP_OTHER_LIMB
                        ? share_zone(e, leaf, other) && tree->places[other].limb != own->limb
                        : tree->places[other].branch != own->branch &&
                              (kind == BACKUP_OTHER_BRANCH || share_zone(e, other, tree->order[0]));
        if (fits && other != own->parent) {
            return other;
        }
    }
    return RING_NONE;
}

/* Gives a backup of that kind to the leaves that have none, in the limbs that are guarded or in
 * those that are not. A limb is guarded from its first backup on. */
static void assign_backups(const gb_engine *e, gb_zone_tree *tree, backup_kind kind,
                           bool in_guarded_limbs)
{
    for (uint32_t i = 0; i < tree->count; i++) {
        gb_zone_place *place = &tree->places[tree->order[i]];
        gb_zone_place *limb = &tree->places[place->limb];
        if (!place->is_relay && place->backup == RING_NONE &&
            limb->is_guarded == in_guarded_limbs) {
            place->backup = find_backup(e, tree, tree->order[i], kind);
            limb->is_guarded = limb->is_guarded || place->backup != RING_NONE;
        }
    }
}

/* A failure inside a zone leaves its other limbs intact, so most backups need not cross zones. The
 * failure of an entry, or of the path to it, cuts off all limbs. One backup for each covers that.
 */
void zone_tree_choose_backups(const gb_engine *e, gb_zone_tree *tree)
{
    assign_backups(e, tree, BACKUP_NEAR_ORIGIN, false);
    assign_backups(e, tree, BACKUP_OTHER_BRANCH, false);
    assign_backups(e, tree, BACKUP_OTHER_LIMB, true);
    assign_backups(e, tree, BACKUP_OTHER_BRANCH, true);
}

void zone_tree_free(const gb_engine *e, gb_zone_tree *tree)
{
    gb_free(e->allocator, tree->places);
    gb_free(e->allocator, tree->order);
    *tree = (gb_zone_tree){0};
}
