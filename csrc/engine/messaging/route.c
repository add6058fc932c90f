/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/messaging/route.h"

#include "engine/messaging/breaks.h"
#include "engine/overlay/origin_tree.h"
#include "engine/overlay/rings.h"
#include "engine/overlay/zones.h"
#include "platform/alloc.h"

/* The search goes through these stages. Each accepts more than the one before, but only for the
 * members that are not reached yet. */
typedef enum search_stage {
    STAGE_RING_LINKS,
    STAGE_OTHER_LINKS, /* own links outside the rings, which may close at any moment */
    STAGE_DOUBTED_RELAYS,
    STAGE_SILENT_LINKS, /* own ones: the member may only be paused */
    STAGE_OLD_BREAKS,
} search_stage;

typedef struct search {
    gb_engine *engine;
    gb_route *route;
    const gb_route_limits *limits;
    search_stage stage;
    uint32_t expanded; /* of route->order */
} search;

static bool can_use_own_link(const search *s, const gb_link *link)
{
    return s->stage >= STAGE_SILENT_LINKS ? link_takes_calls(link)
                                          : link_passes_calls(s->engine, link);
}

static bool can_relay(const search *s, uint16_t slot)
{
    const gb_engine *e = s->engine;
    const gb_route_place *place = &s->route->places[slot];
    if (place->parent == ROUTE_NONE || peer_at(e, slot)->status != GB_STATUS_ALIVE ||
        !link_passes_calls(e, peer_at(e, place->first)->link)) {
        return false;
    }
    return s->stage >= STAGE_DOUBTED_RELAYS || s->limits->doubted == NULL ||
           !gb_slot_set_has(s->limits->doubted, slot);
}

static bool is_broken(const search *s, uint16_t from, uint16_t to)
{
    if (from == s->engine->self->slot) {
        return false; /* this node knows its own links better */
    }
    gb_time_us reported_at = gb_breaks_reported_at(s->engine, from, to);
    return reported_at != GB_NO_TIME &&
           (s->stage < STAGE_OLD_BREAKS || reported_at >= s->limits->retried_at);
}

static void reach(search *s, uint16_t from, uint16_t to)
{
    const gb_engine *e = s->engine;
    const gb_peer *peer = peer_at(e, to);
    if (peer == NULL || !ring_has(e, peer) || peer_is_self(e, peer) || !peer_takes_calls(peer) ||
        s->route->places[to].parent != ROUTE_NONE || is_broken(s, from, to)) {
        return;
    }
    s->route->places[to].parent = from;
    s->route->places[to].first = from == e->self->slot ? to : s->route->places[from].first;
    s->route->order[s->route->count++] = to;
}

/* Follows the tree of this node's updates as far as its links and relays can be used. */
static void follow_zones(search *s)
{
    gb_engine *e = s->engine;
    gb_tree_graph graph;
    if (!gb_origin_tree_graph(e, &graph)) {
        return;
    }
    gb_origin_tree *tree = gb_origin_tree_open(e->allocator, &graph, e->self->slot);
    if (tree == NULL) {
        return;
    }
    for (uint16_t to = gb_origin_tree_next(tree, (uint16_t)e->self->slot); to != RING_NONE;
         to = gb_origin_tree_next(tree, to)) {
        uint16_t from = gb_origin_tree_parent(tree, to);
        bool is_usable =
            from == e->self->slot ? can_use_own_link(s, peer_at(e, to)->link) : can_relay(s, from);
        if (is_usable) {
            reach(s, from, to);
        }
    }
    gb_origin_tree_close(tree);
}

/* Breadth first, from the members that this node is linked to. */
static void spread(search *s)
{
    const gb_engine *e = s->engine;
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (can_use_own_link(s, link) && link->peer->link == link &&
            (s->stage >= STAGE_OTHER_LINKS || link->peer->is_wanted)) {
            reach(s, (uint16_t)e->self->slot, link->peer->slot);
        }
    }
    /* These stages let the members that are already reached reach more. */
    if ((s->stage == STAGE_DOUBTED_RELAYS && s->limits->doubted != NULL) ||
        (s->stage == STAGE_OLD_BREAKS && e->calls.state->breaks.count > 0)) {
        s->expanded = 0;
    }
    for (; s->expanded < s->route->count; s->expanded++) {
        uint16_t from = s->route->order[s->expanded];
        if (!can_relay(s, from)) {
            continue;
        }
        size_t degree = e->rings.is_mesh ? e->members.peer_count : RING_DEGREE;
        for (size_t i = 0; i < degree; i++) {
            reach(s, from,
                  e->rings.is_mesh ? (uint16_t)i : e->rings.neighbours[from * RING_DEGREE + i]);
        }
    }
}

/* All ring neighbours of a member can be on the other side of a broken link. The members that are
 * furthest from this node are the most likely to be on its side. They dial it when they are first
 * asked, and so have a link for the next retry. */
static void reach_past_the_rings(search *s)
{
    const gb_engine *e = s->engine;
    uint32_t end = s->route->count;
    uint32_t begin = end > RING_DEGREE ? end - (uint32_t)RING_DEGREE : 0;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = peer_at(e, slot);
        if (s->route->places[slot].parent != ROUTE_NONE || peer == NULL ||
            peer->status != GB_STATUS_ALIVE) {
            continue;
        }
        for (uint32_t i = begin; i < end; i++) {
            if (can_relay(s, s->route->order[i])) {
                reach(s, s->route->order[i], (uint16_t)slot);
            }
        }
    }
}

bool route_search(gb_engine *e, const gb_route_limits *limits, gb_route *out)
{
    uint32_t slots = e->members.peer_count;
    *out = (gb_route){.places = gb_alloc_array(e->allocator, slots, sizeof *out->places),
                      .order = gb_alloc_array(e->allocator, slots, sizeof *out->order)};
    if (out->places == NULL || out->order == NULL ||
        (!e->rings.is_mesh && !ring_update_neighbours(e))) {
        return false;
    }
    for (uint32_t slot = 0; slot < slots; slot++) {
        out->places[slot] = (gb_route_place){.parent = ROUTE_NONE, .target = GB_ROUTE_NO_TARGET};
    }
    gb_breaks_expire(e);
    search s = {.engine = e, .route = out, .limits = limits, .stage = STAGE_RING_LINKS};
    if (zones_are_current(e)) {
        follow_zones(&s);
    }
    for (int stage = STAGE_RING_LINKS; stage <= STAGE_OLD_BREAKS; stage++) {
        s.stage = (search_stage)stage;
        spread(&s);
    }
    reach_past_the_rings(&s);
    return true;
}

static gb_route_node node_of(const gb_engine *e, const gb_route *route, uint16_t slot)
{
    const gb_peer *peer = peer_at(e, slot);
    return (gb_route_node){.name = peer_name(e, peer),
                           .generation = peer->generation,
                           .target = route->places[slot].target,
                           .children = {.len = route->places[slot].children_size}};
}

bool route_encode(const gb_engine *e, gb_route *route)
{
    for (uint32_t i = route->count; i-- > 0;) {
        gb_route_place *place = &route->places[route->order[i]];
        if (place->target != GB_ROUTE_NO_TARGET || place->children_size > 0) {
            gb_route_node node = node_of(e, route, route->order[i]);
            place->size = (uint32_t)gb_route_head_size(&node) + place->children_size;
            route->places[place->parent].children_size += place->size;
        }
    }
    route->bytes = gb_alloc(e->allocator, (size_t)route->places[e->self->slot].children_size + 1);
    for (uint32_t i = 0; route->bytes != NULL && i < route->count; i++) {
        gb_route_place *place = &route->places[route->order[i]];
        if (place->size == 0) {
            continue;
        }
        place->offset = route->places[place->parent].filled;
        place->filled = place->offset + place->size - place->children_size;
        route->places[place->parent].filled += place->size;
        gb_route_node node = node_of(e, route, route->order[i]);
        gb_writer writer;
        gb_writer_init(&writer, route->bytes + place->offset, place->size);
        gb_route_head_write(&writer, &node);
    }
    return route->bytes != NULL;
}

void route_free(const gb_engine *e, gb_route *route)
{
    gb_free(e->allocator, route->places);
    gb_free(e->allocator, route->order);
    gb_free(e->allocator, route->bytes);
}
