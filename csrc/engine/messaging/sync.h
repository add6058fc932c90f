/* SPDX-License-Identifier: Apache-2.0 */
/* sync.h: whether this node has caught up with the members that it is linked to. It compares the
 * map with what exchanges have said about those members, so it works with any release. */
#ifndef GB_ENGINE_MESSAGING_SYNC_H
#define GB_ENGINE_MESSAGING_SYNC_H

#include "engine/messaging/state.h"

#define SYNC_TEXT_SIZE 80

/* How far a node has come on its way to the first sync, in rising order. */
typedef enum gb_sync_stage {
    SYNC_JOINING,
    SYNC_JOINED,        /* it may know only some of the members */
    SYNC_KNOWS_MEMBERS, /* and their tags, but values are still arriving */
    SYNC_CAUGHT_UP,
} gb_sync_stage;

gb_sync_stage gb_sync_stage_of(gb_engine *e);
/* Each flush calls it until e->sync.is_synced is set. Once it is true for a node that has met
 * another member, it stays true. */
bool sync_check(gb_engine *e);
/* Says what a node that is not synced waits for. The result may point into `text`. */
gb_slice sync_explain(const gb_engine *e, char text[SYNC_TEXT_SIZE]);
/* The part of sync_check that concerns the lanes up to `last`, which arrive first. */
bool gb_sync_has_lanes(gb_engine *e, gb_lane last);
/* Forgets what the links' peers held, because one of the links has closed. */
void sync_reset(gb_engine *e);

#endif
