/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/messaging/route.h"

#include "engine/overlay/origin_tree.h"
#include "engine/overlay/rings.h"
#include "engine/overlay/zones.h"
#include "platform/alloc.h"

typedef struct search {
    gb_engine *engine;
    gb_route *route;
    const gb_route_edge *avoided;
    uint32_t avoided_count;
    uint32_t expanded; /* of route->order */
} search;

static void reach(search *s, uint16_t from, uint16_t to)
{
    const gb_engine *e = s->engine;
    const gb_peer *peer = peer_at(e, to);
    if (peer == NULL || !ring_has(e, peer) || peer_is_self(e, peer) || !peer_takes_calls(peer) ||
        s->route->places[to].parent != ROUTE_NONE) {
        return;
    }
    for (uint32_t i = 0; i < s->avoided_count; i++) {
        if (s->avoided[i].from == from && s->avoided[i].to == to) {
            return;
        }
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
        bool is_usable = from == e->self->slot ? link_takes_calls(peer_at(e, to)->link)
                                               : s->route->places[from].parent != ROUTE_NONE &&
                                                     peer_at(e, from)->status == GB_STATUS_ALIVE;
        if (is_usable) {
            reach(s, from, to);
        }
    }
    gb_origin_tree_close(tree);
}

/* Breadth first, from the members that this node is linked to. */
static void spread(search *s, bool takes_any_link)
{
    const gb_engine *e = s->engine;
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link_takes_calls(link) && link->peer->link == link &&
            (takes_any_link || link->peer->is_wanted)) {
            reach(s, (uint16_t)e->self->slot, link->peer->slot);
        }
    }
    for (; s->expanded < s->route->count; s->expanded++) {
        uint16_t from = s->route->order[s->expanded];
        if (peer_at(e, from)->status != GB_STATUS_ALIVE) {
            continue;
        }
        size_t degree = e->rings.is_mesh ? e->members.peer_count : RING_DEGREE;
        for (size_t i = 0; i < degree; i++) {
            reach(s, from,
                  e->rings.is_mesh ? (uint16_t)i : e->rings.neighbours[from * RING_DEGREE + i]);
        }
    }
}

bool route_search(gb_engine *e, const gb_route_edge *avoided, uint32_t avoided_count, gb_route *out)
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
    search s = {e, out, avoided, avoided_count, 0};
    if (zones_are_current(e)) {
        follow_zones(&s);
    }
    /* Links outside the rings may close at any moment, so they come last. */
    spread(&s, false);
    spread(&s, true);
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
