/* SPDX-License-Identifier: Apache-2.0 */
/* ring_tree.c: the push tree that every node computes from the rings, and when a link may omit
 * I-HAVE.
 *
 * Nodes that know the same members compute the same breadth-first tree for an origin. Each leaf
 * also has a backup: a neighbour in another branch, which sends it I-HAVE. Every subtree contains a
 * leaf, and tree links carry updates in both directions, so these links reach every node after any
 * single link or relay has failed. All other links between neighbours are quiet.
 *
 * With zones, overlay/zone_tree.c computes the tree instead. The first copy of an update often
 * comes over a needless crossing, so PRUNE leaves that tree's links alone, and a GRAFT lasts only
 * as long as the fault of the node that sent it. */
#include "engine/replication/ring_tree.h"

#include "codec/hello.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/overlay/rings.h"
#include "engine/overlay/zone_tree.h"
#include "engine/overlay/zones.h"
#include "platform/alloc.h"
#include "platform/list.h"

/* A node announces on all links for this long after a fault or a change of members. It exceeds
 * RING_SETTLE_TIME, because the nodes do not all switch to the new trees at the same moment. */
#define ANNOUNCE_TIME (3 * ENGINE_S)
/* In a smaller mesh, backups would need at least as many I-HAVEs as all links together. */
#define MEMBERS_MIN 5u

/* A member's place in one origin's tree. */
typedef struct tree_place {
    uint16_t parent; /* RING_NONE: not in the tree; the origin is its own parent */
    uint16_t branch; /* the child of the origin that it descends from */
    uint16_t queued; /* the search's queue, which is indexed by position and not by slot */
    bool is_relay;
} tree_place;

static const uint16_t *neighbours_of(const gb_engine *e, uint16_t slot)
{
    return &e->rings.neighbours[slot * RING_DEGREE];
}

/* Breadth first, in the order of the rings. That order does not depend on a node's own slots.
 * No path leads through `avoided`, which may be RING_NONE. */
static void search(const gb_engine *e, uint16_t origin, uint16_t avoided, tree_place *places)
{
    uint32_t slots = e->rings.neighbour_slots;
    for (uint32_t slot = 0; slot < slots; slot++) {
        bool is_child = e->rings.is_mesh && neighbours_of(e, (uint16_t)slot)[0] != RING_NONE;
        places[slot] =
            (tree_place){.parent = is_child ? origin : RING_NONE, .branch = (uint16_t)slot};
    }
    places[origin].parent = origin;
    places[origin].is_relay = true;
    places[0].queued = origin;
    for (uint32_t next = 0, count = 1; next < count; next++) {
        uint16_t from = places[next].queued;
        for (size_t i = 0; i < RING_DEGREE; i++) {
            uint16_t to = neighbours_of(e, from)[i];
            if (places[to].parent == RING_NONE && to != avoided) {
                places[to].parent = from;
                places[to].branch = from == origin ? to : places[from].branch;
                places[from].is_relay = true;
                places[count++].queued = to;
            }
        }
    }
}

/* Whether this node announces to `leaf`. The first suitable neighbour does, which is the same one
 * for most origins, so that their announcements share frames. If none is suitable, all do. */
static bool is_backup_of(const gb_engine *e, const tree_place *places, uint16_t leaf)
{
    for (size_t i = 0; i < RING_DEGREE; i++) {
        uint16_t other = neighbours_of(e, leaf)[i];
        if (other != places[leaf].parent && places[other].branch != places[leaf].branch) {
            return other == e->self->slot;
        }
    }
    return true;
}

static bool is_on_table(const gb_engine *e, uint32_t slot)
{
    return slot < e->rings.neighbour_slots && neighbours_of(e, (uint16_t)slot)[0] != RING_NONE;
}

static bool needs_plan(const gb_link *link, uint32_t slot)
{
    return link_is_member(link) && know_plan_of(link, slot) == PLAN_NONE && link->peer->is_wanted;
}

/* NULL if the members have just changed, if the origin is not a live member, or without memory. The
 * caller frees the result. */
static tree_place *compute_tree(gb_engine *e, uint32_t origin, uint16_t avoided)
{
    if (e->rings.is_ring_dirty || !ring_update_neighbours(e) || !is_on_table(e, origin)) {
        return NULL;
    }
    tree_place *places = gb_alloc_array(e->allocator, e->rings.neighbour_slots, sizeof *places);
    if (places != NULL) {
        search(e, (uint16_t)origin, avoided, places);
    }
    return places;
}

uint16_t gb_ring_next_hop(gb_engine *e, uint16_t goal, uint16_t avoided)
{
    tree_place *places = compute_tree(e, goal, avoided);
    uint16_t next = places == NULL ? RING_NONE : places[e->self->slot].parent;
    gb_free(e->allocator, places);
    return next;
}

static gb_plan lazy_plan(const gb_link *link, bool is_backup)
{
    return is_backup || (link->features & GB_FEATURE_QUIET_LINKS) == 0 ? PLAN_PLAIN : PLAN_QUIET;
}

/* Links outside the rings are planned too, because the origin would push on them. */
static void plan_with_zones(gb_engine *e, uint32_t slot)
{
    gb_zone_tree tree = {0};
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (!link_is_member(link) || know_plan_of(link, slot) != PLAN_NONE) {
            continue;
        }
        if (!link->peer->is_wanted) {
            know_plan(e, link, slot, true, PLAN_PLAIN);
            continue;
        }
        if (tree.places == NULL) {
            if (!zone_tree_search(e, slot, &tree)) {
                return;
            }
            zone_tree_choose_backups(e, &tree);
        }
        const gb_zone_place *peer = &tree.places[link->peer->slot];
        uint32_t self = e->self->slot;
        if (peer->parent == self || tree.places[self].parent == link->peer->slot) {
            know_plan(e, link, slot, false, PLAN_FIXED);
        } else {
            bool is_backup = !peer->is_relay && (peer->backup == self || peer->backup == RING_NONE);
            know_plan(e, link, slot, true, lazy_plan(link, is_backup));
        }
    }
    zone_tree_free(e, &tree);
}

void ring_tree_plan(gb_engine *e, uint32_t slot)
{
    if (e->rings.zones != NULL) {
        plan_with_zones(e, slot);
        return;
    }
    uint32_t self = e->self->slot;
    tree_place *places = NULL;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (!needs_plan(link, slot)) {
            continue;
        }
        if (slot == self) {
            know_plan(e, link, slot, false, PLAN_PLAIN);
            continue;
        }
        places = places != NULL ? places : compute_tree(e, slot, RING_NONE);
        if (places == NULL) {
            return;
        }
        uint16_t peer = link->peer->slot;
        if (!is_on_table(e, peer)) {
            continue;
        }
        bool is_eager = places[peer].parent == self || places[self].parent == peer;
        bool is_backup = !places[peer].is_relay && is_backup_of(e, places, peer);
        know_plan(e, link, slot, !is_eager, is_eager ? PLAN_PLAIN : lazy_plan(link, is_backup));
    }
    gb_free(e->allocator, places);
}

void ring_tree_note_fault(gb_engine *e)
{
    e->tree.faulty_until = e->now + ANNOUNCE_TIME;
    e->tree.is_calm = false;
    engine_look_at_tree(e, e->now + ENGINE_MS);
}

void ring_tree_end_repairs(const gb_engine *e, gb_link *link)
{
    if (e->rings.zones != NULL) {
        know_forget_plans(link);
    }
}

/* Whether all members can be expected to compute the same trees as this node. */
static bool members_agree_on_trees(const gb_engine *e)
{
    /* Just above the limit of a mesh, a node's history decides whether it keeps the mesh. */
    uint32_t count = e->rings.alive_count + 1;
    if (count > e->settings.full_mesh_max && count <= ring_mesh_kept_max(e)) {
        return false;
    }
    /* Release 0.1 computes no trees. Its node record shows that it takes no calls either. */
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && ring_has(e, peer) && !peer_is_self(e, peer) &&
            (peer->record_flags & GB_NODE_RECORD_TAKES_CALLS) == 0) {
            return false;
        }
    }
    return (e->features & GB_FEATURE_CALLS) != 0;
}

static bool lacks_a_neighbour(const gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer->is_wanted && peer->link == NULL) {
            return true;
        }
    }
    return false;
}

/* An empty GRAFT asks the peer to announce everything, and an empty PRUNE ends that. */
static void ask_for_announcements(gb_engine *e, bool wants_all)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (!link_is_member(link) || link->tree.asked_for_all == wants_all ||
            (link->features & GB_FEATURE_QUIET_LINKS) == 0) {
            continue;
        }
        link->tree.asked_for_all = wants_all;
        if (!wants_all) {
            ring_tree_end_repairs(e, link);
        }
        (void)link_encoded(e, link,
                           wants_all ? gb_graft_encode(&link->out, NULL, 0)
                                     : gb_prune_encode(&link->out, NULL, 0));
    }
}

void ring_tree_work(gb_engine *e)
{
    e->tree.look_at = GB_NO_TIME;
    if (e->is_leaving || e->is_stopped) {
        return;
    }
    gb_time_us settled_at = e->rings.changed_at + RING_SETTLE_TIME;
    if (e->now < settled_at) {
        e->tree.look_at = settled_at;
        return;
    }
    /* A tree that follows zones uses only the links of the rings, which a mesh has too. */
    bool has_zones = e->rings.zones != NULL;
    bool is_large = has_zones || e->rings.alive_count + 1 >= MEMBERS_MIN;
    if (!e->tree.is_settled) {
        GB_LIST_EACH(node, &e->table.links)
        {
            know_forget_plans(link_of(node));
        }
        e->tree.is_settled = true;
        e->tree.is_computed = has_zones || (is_large && members_agree_on_trees(e));
    }
    bool is_faulty = is_large && (e->now < e->tree.faulty_until || lacks_a_neighbour(e));
    ask_for_announcements(e, is_faulty);
    gb_time_us calm_at = e->rings.changed_at + ANNOUNCE_TIME;
    e->tree.is_calm = e->tree.is_computed && !is_faulty && e->now >= calm_at;
    if (e->now < calm_at) {
        e->tree.look_at = calm_at;
    }
    if (e->now < e->tree.faulty_until) {
        e->tree.look_at = earlier(e->tree.look_at, e->tree.faulty_until);
    }
}
