/* SPDX-License-Identifier: Apache-2.0 */
/* rings.c: who is linked with whom. Every node knows every member, so the overlay needs no
 * protocol: members sorted by K hashes of their names; a node dials its successor on each ring. */
#include "engine/overlay/rings.h"

#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/overlay/ring_order.h"
#include "engine/overlay/zones.h"
#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/hash.h"
#include "platform/list.h"
#include "state/map.h"

#include <string.h>

/* How long rings are kept at a size at which a mesh would be kept too. A node that starts there
 * forms a mesh, and links between the two kinds skip no heartbeats, so the difference must end. */
#define RING_HYSTERESIS_TIME (300 * ENGINE_S)

/* Rings along which everybody's news are pushed at first. */
#define ENGINE_TRUNK_RINGS 2u

uint64_t gb_ring_place(gb_slice name, uint32_t ring)
{
    return place_of_hash(gb_fnv1a(GB_FNV1A_BASIS, name), ring);
}

/* ---- Judges
 * ------------------------------------------------------------------------------------------ */

/* Order on a ring: by place, then by name. */
static int ring_compare(uint64_t place_a, gb_slice name_a, uint64_t place_b, gb_slice name_b)
{
    if (place_a != place_b) {
        return place_a < place_b ? -1 : 1;
    }
    return gb_slice_compare(name_a, name_b);
}

/* Successor and predecessor of a place while members are offered one by one, in any order. */
typedef struct ring_search {
    uint64_t place;
    gb_slice name;
    uint32_t after, before; /* nearest on either side; UINT32_MAX: none */
    uint64_t after_place, before_place;
    gb_slice after_name, before_name;
    uint32_t first, last; /* of the whole ring, for wrapping round */
    uint64_t first_place, last_place;
    gb_slice first_name, last_name;
} ring_search;

static void search_begin(ring_search *s, uint64_t place, gb_slice name)
{
    memset(s, 0, sizeof *s);
    s->place = place;
    s->name = name;
    s->after = s->before = s->first = s->last = UINT32_MAX;
}

static void search_offer(ring_search *s, uint32_t item, uint64_t place, gb_slice name)
{
    if (s->first == UINT32_MAX || ring_compare(place, name, s->first_place, s->first_name) < 0) {
        s->first = item;
        s->first_place = place;
        s->first_name = name;
    }
    if (s->last == UINT32_MAX || ring_compare(place, name, s->last_place, s->last_name) > 0) {
        s->last = item;
        s->last_place = place;
        s->last_name = name;
    }
    if (ring_compare(place, name, s->place, s->name) > 0) {
        if (s->after == UINT32_MAX ||
            ring_compare(place, name, s->after_place, s->after_name) < 0) {
            s->after = item;
            s->after_place = place;
            s->after_name = name;
        }
    } else if (s->before == UINT32_MAX ||
               ring_compare(place, name, s->before_place, s->before_name) > 0) {
        s->before = item;
        s->before_place = place;
        s->before_name = name;
    }
}

static void search_end(ring_search *s)
{
    if (s->after == UINT32_MAX) {
        s->after = s->first;
        s->after_place = s->first_place;
    }
    if (s->before == UINT32_MAX) {
        s->before = s->last;
        s->before_place = s->last_place;
    }
}

static uint32_t add_once(uint32_t *out, uint32_t count, uint32_t item)
{
    for (uint32_t i = 0; i < count; i++) {
        if (out[i] == item) {
            return count;
        }
    }
    out[count] = item;
    return count + 1;
}

uint32_t gb_ring_neighbours(const gb_slice *names, uint32_t count, gb_slice target,
                            uint32_t full_mesh_max, uint32_t *out)
{
    uint32_t others = 0;
    for (uint32_t i = 0; i < count; i++) {
        others += gb_slice_equal(names[i], target) ? 0 : 1;
    }
    uint32_t found = 0;
    if (others + 1 <= full_mesh_max) {
        for (uint32_t i = 0; i < count; i++) {
            if (!gb_slice_equal(names[i], target)) {
                out[found] = i;
                found++;
            }
        }
        return found;
    }
    for (uint32_t ring = 0; ring < GB_RING_COUNT; ring++) {
        ring_search search;
        search_begin(&search, gb_ring_place(target, ring), target);
        for (uint32_t i = 0; i < count; i++) {
            if (!gb_slice_equal(names[i], target)) {
                search_offer(&search, i, gb_ring_place(names[i], ring), names[i]);
            }
        }
        search_end(&search);
        if (search.after != UINT32_MAX) {
            found = add_once(out, found, search.after);
            found = add_once(out, found, search.before);
        }
    }
    return found;
}

/* ---- The neighbours of all members
 * ---------------------------------------------------------------- */

bool ring_update_neighbours(gb_engine *e)
{
    if (e->rings.are_neighbours_valid && !e->rings.is_ring_dirty) {
        return true;
    }
    uint32_t slots = e->members.peer_count;
    gb_free(e->allocator, e->rings.neighbours);
    e->rings.are_neighbours_valid = false;
    uint16_t *table = gb_alloc_array(e->allocator, slots, RING_DEGREE * sizeof *table);
    e->rings.neighbours = table;
    const gb_ring_order *order = gb_ring_order_update(e);
    if (table == NULL || order == NULL) {
        return false;
    }
    memset(table, 0xff, slots * RING_DEGREE * sizeof *table);
    for (size_t ring = 0; ring < GB_RING_COUNT; ring++) {
        uint16_t before = order->rings[ring][order->count - 1];
        for (uint32_t i = 0; i < order->count; i++) {
            uint16_t slot = order->rings[ring][i];
            table[before * RING_DEGREE + 2 * ring] = slot;
            table[slot * RING_DEGREE + 2 * ring + 1] = before;
            before = slot;
        }
    }
    e->rings.neighbour_slots = slots;
    e->rings.are_neighbours_valid = true;
    return true;
}

/* Nothing is computed here, so that a burst of joins costs the same for each join. */
void ring_note_change(gb_engine *e)
{
    e->rings.changed_at = e->now;
    e->rings.are_neighbours_valid = false;
    e->tree.is_settled = false;
    e->tree.is_computed = false;
    e->tree.is_calm = false;
    engine_plan(e, JOB_TREE, e->now + RING_SETTLE_TIME);
}

/* ---- Our neighbours
 * ------------------------------------------------------------------------------------ */

static bool is_other_live(const gb_engine *e, const gb_peer *peer)
{
    return peer != NULL && !peer_is_self(e, peer) && peer_is_live(peer) && peer->is_announced &&
           !peer_is_passed_over(peer);
}

static bool peer_has_detector(const gb_peer *peer)
{
    return (peer->record_flags & GB_NODE_RECORD_HAS_DETECTOR) != 0;
}

static void want_mesh(gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (is_other_live(e, peer)) {
            ring_want(e, peer);
            peer->is_successor = gb_slice_compare(engine_name(e), peer_name(e, peer)) < 0;
        }
    }
}

/* Between `from` and `to` on a ring, both excluded, wrapping round. */
static bool is_between(uint64_t place, uint64_t from, uint64_t to)
{
    return from < to ? place > from && place < to : place > from || place < to;
}

static void want_ring(gb_engine *e, uint32_t ring, bool judges_only)
{
    uint64_t own_place = place_of_hash(e->self->name_hash, ring);
    ring_search search;
    search_begin(&search, own_place, engine_name(e));
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (is_other_live(e, peer) && (!judges_only || peer_has_detector(peer))) {
            const gb_participant *p = peer_participant(e, peer);
            search_offer(&search, slot, place_of_hash(p->name_hash, ring), gb_participant_name(p));
        }
    }
    search_end(&search);
    if (search.after != UINT32_MAX) {
        ring_want(e, e->members.peers[search.after]);
        e->members.peers[search.after]->is_successor = true;
        ring_want(e, e->members.peers[search.before]);
    }
    if (!judges_only) {
        if (search.after != UINT32_MAX) {
            e->rings.ring_after[ring] = search.after_place;
            e->rings.ring_before[ring] = search.before_place;
            e->members.peers[search.after]->is_on_trunk |= ring < ENGINE_TRUNK_RINGS;
            e->members.peers[search.before]->is_on_trunk |= ring < ENGINE_TRUNK_RINGS;
        }
        return;
    }
    /* Members without a detector lie on the ring of those who have one: a judge watches the next
     * judges, and whoever lies between them and itself. */
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (!is_other_live(e, peer) || peer_has_detector(peer)) {
            continue;
        }
        uint64_t place = place_of_hash(peer_participant(e, peer)->name_hash, ring);
        bool is_mine = search.after == UINT32_MAX ||
                       is_between(place, own_place, search.after_place) ||
                       is_between(place, search.before_place, own_place);
        if (is_mine) {
            ring_want(e, peer);
            peer->is_successor = true;
        }
    }
}

/* A few who have a detector judge everybody, as in a mesh, however many others there are; whoever
 * has none does not dial for that. */
static void want_judged_by_all(gb_engine *e)
{
    uint32_t judge_count = e->rings.alive_count - e->rings.blind_count + 1;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (!is_other_live(e, peer)) {
            continue;
        }
        bool is_judge = peer_has_detector(peer);
        if (judge_count + (is_judge ? 0 : 1) <= e->settings.full_mesh_max) {
            ring_want(e, peer);
            peer->is_successor =
                !is_judge || gb_slice_compare(engine_name(e), peer_name(e, peer)) < 0;
        }
    }
}

/* Two members can follow each other on different rings. Only the lesser name dials at once then. */
static void choose_one_dialler(gb_engine *e)
{
    for (uint32_t slot = 0; gb_slot_set_next(&e->rings.dialled, &slot); slot++) {
        gb_peer *peer = e->members.peers[slot];
        for (uint32_t ring = 0; peer != NULL && peer->is_successor && ring < GB_RING_COUNT;
             ring++) {
            uint64_t place = place_of_hash(peer_participant(e, peer)->name_hash, ring);
            if (place == e->rings.ring_before[ring]) {
                peer->is_successor = gb_slice_compare(engine_name(e), peer_name(e, peer)) < 0;
            }
        }
    }
}

void ring_update(gb_engine *e)
{
    ring_note_change(e);
    e->rings.is_ring_dirty = false;
    e->rings.alive_count = 0;
    e->rings.blind_count = 0;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (peer == NULL) {
            continue;
        }
        peer->is_wanted = false;
        peer->is_successor = false;
        peer->is_on_trunk = false;
        if (is_other_live(e, peer)) {
            e->rings.alive_count++;
            e->rings.blind_count += peer_has_detector(peer) ? 0 : 1;
        }
    }
    /* Hysteresis, so that a cluster at the border does not re-link at each join and leave. */
    uint32_t count = e->rings.alive_count + 1;
    bool may_be_mesh = count <= ring_mesh_kept_max(e);
    e->rings.is_mesh = may_be_mesh && (e->rings.is_mesh || count <= e->settings.full_mesh_max ||
                                       engine_is_due(e, JOB_MESH));
    if (may_be_mesh && !e->rings.is_mesh) {
        engine_plan(e, JOB_MESH, e->now + RING_HYSTERESIS_TIME);
    } else {
        engine_unplan(e, JOB_MESH);
    }
    if (engine_is_stopped(e)) {
        return;
    }
    if (e->rings.is_mesh) {
        want_mesh(e);
    } else {
        for (uint32_t ring = 0; ring < GB_RING_COUNT; ring++) {
            want_ring(e, ring, false);
            if (e->has_detector && e->rings.blind_count > 0) {
                want_ring(e, ring, true);
            }
        }
        choose_one_dialler(e);
        if (e->has_detector && e->rings.blind_count > 0) {
            want_judged_by_all(e);
        }
    }
    if (e->rings.zones != NULL) {
        zones_want_neighbours(e);
    }
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link_is_member(link) && link->purpose != PURPOSE_VISIT) {
            know_set_default_lazy(e, link, !link->peer->is_on_trunk);
        }
    }
    engine_plan(e, JOB_DIALS, e->now);
}

/* Would it be, or is it, next to us on a ring? Also where places are equal, and names would decide.
 */
static bool is_next_to_us(const gb_engine *e, const gb_peer *peer)
{
    uint64_t name_hash = peer_participant(e, peer)->name_hash;
    for (uint32_t ring = 0; ring < GB_RING_COUNT; ring++) {
        uint64_t own = place_of_hash(e->self->name_hash, ring);
        uint64_t place = place_of_hash(name_hash, ring);
        bool is_far = place != own && place != e->rings.ring_after[ring] &&
                      place != e->rings.ring_before[ring] &&
                      !is_between(place, own, e->rings.ring_after[ring]) &&
                      !is_between(place, e->rings.ring_before[ring], own);
        if (!is_far) {
            return true;
        }
    }
    return false;
}

/* Are rings all that our neighbours follow from, and are they up to date? */
static bool are_plain_rings(const gb_engine *e, const gb_peer *peer)
{
    return !e->rings.is_ring_dirty && !e->rings.is_mesh && !peer_is_passed_over(peer) &&
           !engine_is_stopped(e) && e->rings.alive_count > 1 &&
           !(e->has_detector && (e->rings.blind_count > 0 || !peer_has_detector(peer)));
}

void ring_joined(gb_engine *e, const gb_peer *peer)
{
    ring_note_change(e);
    if (!are_plain_rings(e, peer) || is_next_to_us(e, peer)) {
        e->rings.is_ring_dirty = true;
        return;
    }
    e->rings.alive_count++;
    e->rings.blind_count += peer_has_detector(peer) ? 0 : 1;
}

void ring_left(gb_engine *e, const gb_peer *peer)
{
    ring_note_change(e);
    if (!are_plain_rings(e, peer) || peer->is_wanted || is_next_to_us(e, peer) ||
        e->rings.alive_count <= ring_mesh_kept_max(e)) {
        e->rings.is_ring_dirty = true;
        return;
    }
    e->rings.alive_count--;
    e->rings.blind_count -= peer_has_detector(peer) ? 0 : 1;
}

/* Whether this node's neighbours stay the same if a distant member gains or loses its detector. */
static bool is_among_detectors(const gb_engine *e)
{
    for (uint32_t slot = 0; gb_slot_set_next(&e->rings.dialled, &slot); slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer->is_wanted && !peer_has_detector(peer)) {
            return false;
        }
    }
    return e->rings.alive_count - e->rings.blind_count > ring_mesh_kept_max(e) + 1;
}

void gb_ring_member_changed(gb_engine *e, const gb_peer *before, const gb_peer *peer)
{
    if (e->rings.is_ring_dirty || e->rings.is_mesh || engine_is_ending(e) || peer->is_wanted ||
        peer->link != NULL || is_next_to_us(e, peer) || gb_zones_have_neighbour(e, peer) ||
        !is_among_detectors(e)) {
        e->rings.is_ring_dirty = true;
        return;
    }
    if (is_other_live(e, before)) {
        e->rings.alive_count--;
        e->rings.blind_count -= peer_has_detector(before) ? 0 : 1;
    }
    if (is_other_live(e, peer)) {
        e->rings.alive_count++;
        e->rings.blind_count += peer_has_detector(peer) ? 0 : 1;
    }
    ring_note_change(e);
    engine_look_at_nat(e);
}

void ring_check(const gb_engine *e)
{
    gb_ring_order_check(e);
    if (e->rings.is_ring_dirty || engine_is_ending(e)) {
        return;
    }
    uint32_t alive = 0;
    uint32_t blind = 0;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (is_other_live(e, peer)) {
            alive++;
            blind += peer_has_detector(peer) ? 0 : 1;
        }
        bool is_plain = !e->rings.is_mesh && !(e->has_detector && e->rings.blind_count > 0);
        if (peer != NULL && is_plain && e->rings.alive_count > 1 && !peer_is_self(e, peer)) {
            bool is_neighbour = is_next_to_us(e, peer) || zones_add_neighbour(e, peer);
            GB_ASSERT(peer->is_wanted == (is_other_live(e, peer) && is_neighbour));
        }
    }
    GB_ASSERT(e->rings.alive_count == alive && e->rings.blind_count == blind);
}
