/* SPDX-License-Identifier: Apache-2.0 */
/* name_index.c: the indexes by which the other end of a link names participants.
 *
 * An index that means the present life of somebody here is a slot. Any other is loose: it keeps the
 * life that it means, which may be an older one than is known here, one that is over, or one that
 * was not known yet. A life that ends makes the indexes for it loose. */
#include "engine/core/name_index.h"

#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "platform/alloc.h"
#include "platform/list.h"
#include "platform/planted.h"
#include "state/map.h"

#include <string.h>

bool rx_reserve(gb_engine *e, gb_link *link, uint32_t index)
{
    if (index < link->names.rx_count) {
        return true;
    }
    uint32_t count = index + index / 4 + 16;
    if (count > GB_PARTICIPANTS_MAX) {
        count = GB_PARTICIPANTS_MAX;
    }
    uint16_t *rx = gb_realloc_array(e->allocator, link->names.rx, count, sizeof *rx);
    if (rx == NULL) {
        link_doom(link, GB_CLOSE_BY_US);
        return false;
    }
    memset(rx + link->names.rx_count, 0, (count - link->names.rx_count) * sizeof *rx);
    link->names.rx = rx;
    link->names.rx_count = count;
    return true;
}

static gb_loose_index *loose_of(const gb_link *link, uint32_t index)
{
    return index < link->names.rx_count && link->names.rx[index] >= ENGINE_RX_LOOSE
               ? &link->names.loose[link->names.rx[index] - ENGINE_RX_LOOSE]
               : NULL;
}

void rx_clear(gb_link *link, uint32_t index)
{
    gb_loose_index *loose = loose_of(link, index);
    link->names.rx[index] = 0;
    if (loose == NULL) {
        return;
    }
    link->names.loose_count--;
    gb_loose_index *last = &link->names.loose[link->names.loose_count];
    if (loose != last) {
        *loose = *last;
        link->names.rx[loose->index] =
            (uint16_t)(ENGINE_RX_LOOSE + (uint32_t)(loose - link->names.loose));
    }
}

void rx_set(gb_link *link, uint32_t index, uint32_t slot)
{
    rx_clear(link, index);
    link->names.rx[index] = (uint16_t)(slot + 1);
}

void rx_set_loose(gb_engine *e, gb_link *link, gb_loose_index loose)
{
    rx_clear(link, loose.index);
    if (link->names.loose_count == link->names.loose_capacity) {
        uint32_t capacity = link->names.loose_capacity == 0 ? 4 : link->names.loose_capacity * 2;
        gb_loose_index *list =
            gb_realloc_array(e->allocator, link->names.loose, capacity, sizeof *link->names.loose);
        if (list == NULL) {
            link_doom(link, GB_CLOSE_BY_US);
            return;
        }
        link->names.loose = list;
        link->names.loose_capacity = capacity;
    }
    link->names.loose[link->names.loose_count] = loose;
    link->names.rx[loose.index] = (uint16_t)(ENGINE_RX_LOOSE + link->names.loose_count);
    link->names.loose_count++;
}

void know_life_ends(gb_engine *e, const gb_participant *p)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        for (uint32_t index = 0; index < link->names.rx_count; index++) {
            if (link->names.rx[index] == p->slot + 1) {
                rx_set_loose(e, link,
                             (gb_loose_index){.generation = p->generation,
                                              .name_hash = p->name_hash,
                                              .slot = p->slot,
                                              .index = index});
            }
        }
    }
}

static bool loose_means(const gb_loose_index *loose, const gb_participant *p)
{
    return loose->name_hash == p->name_hash &&
           (loose->generation == p->generation || GB_PLANTED(GB_PLANTED_GENERATION_IGNORED));
}

void know_rebind(gb_engine *e, const gb_participant *p)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        for (uint32_t i = 0; i < link->names.loose_count;) {
            if (loose_means(&link->names.loose[i], p)) {
                rx_set(link, link->names.loose[i].index, p->slot); /* another takes its place */
            } else {
                i++;
            }
        }
    }
}

void know_note_outdated(gb_engine *e, gb_link *link, uint32_t index)
{
    const gb_loose_index *loose = loose_of(link, index);
    const gb_participant *p = loose == NULL ? NULL : gb_map_at(e->map, loose->slot);
    if (p == NULL || p->generation <= loose->generation || p->name_hash != loose->name_hash) {
        return;
    }
    gb_know *know = know_is_defined(link, p->slot) ? NULL : know_at(e, link, p->slot);
    if (know != NULL) {
        know->is_outdated = true;
    }
}

gb_participant *know_participant(const gb_engine *e, const gb_link *link, uint32_t index)
{
    if (index >= link->names.rx_count || link->names.rx[index] == 0) {
        return NULL;
    }
    const gb_loose_index *loose = loose_of(link, index);
    if (loose == NULL) {
        return gb_map_at(e->map, link->names.rx[index] - 1u);
    }
    gb_participant *p = gb_map_at(e->map, loose->slot);
    return p != NULL && loose_means(loose, p) && !peer_at(e, p->slot)->awaits_refutation ? p : NULL;
}
