/* SPDX-License-Identifier: Apache-2.0 */
/* name_index.h: the indexes by which the other end of a link names participants. */
#ifndef GB_ENGINE_CORE_NAME_INDEX_H
#define GB_ENGINE_CORE_NAME_INDEX_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"
#include "state/map.h"

/* In the list of a peer's indexes: above all slots. */
#define ENGINE_RX_LOOSE 0x8000u
_Static_assert(GB_PARTICIPANTS_MAX < ENGINE_RX_LOOSE,
               "a slot and one more, or a place among as many");

/* Meaning of an index that the peer has defined, where it is not the present life of somebody
 * here. */
struct gb_loose_index {
    uint64_t generation;
    uint64_t name_hash;
    uint32_t slot; /* UINT32_MAX: nobody here; see know_rebind */
    uint32_t index;
};

/* The life of `p` is about to end: indexes that peers defined for it mean that life alone. */
void know_life_ends(gb_engine *e, const gb_participant *p);
/* Indexes that peers defined for somebody who was not known here then mean `p` now. */
void know_rebind(gb_engine *e, const gb_participant *p);
/* A digest names somebody by an index. If that means an older life than we know, of which there may
 * be nothing to tell but that, the answer will say so. */
void know_note_outdated(gb_engine *e, gb_link *link, uint32_t index);
/* The participant that an index of the peer's means now; NULL: nobody here. */
gb_participant *know_participant(const gb_engine *e, const gb_link *link, uint32_t index);
bool rx_reserve(gb_engine *e, gb_link *link, uint32_t index);
/* It means nothing, until something is set. */
void rx_clear(gb_link *link, uint32_t index);
void rx_set(gb_link *link, uint32_t index, uint32_t slot);
/* Without memory it means nothing, and the link is doomed. */
void rx_set_loose(gb_engine *e, gb_link *link, gb_loose_index loose);

#endif
