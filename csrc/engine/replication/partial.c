/* SPDX-License-Identifier: Apache-2.0 */
/* partial.c: the version from which a copy of a lane lacks no key. */
#include "engine/replication/partial.h"

#include "codec/transfers.h"
#include "engine/core/name_index.h"
#include "engine/core/peer_versions.h"
#include "engine/core/transfer.h"
#include "state/map.h"

bool gb_partial_announce(gb_engine *e, gb_link *link, const gb_peer *peer, gb_lane lane)
{
    if ((link->features & GB_FEATURE_PAUSE) == 0 || !gb_lane_is_partial(e, peer, lane)) {
        return true;
    }
    const gb_lane_entry entry = {.index = peer->slot,
                                 .lane = (uint8_t)lane,
                                 .version = gb_transfer_whole_version(peer, lane)};
    return link_encoded(e, link, gb_lane_list_encode(&link->out, GB_FRAME_PARTIAL, &entry, 1));
}

void gb_partial_receive(gb_engine *e, gb_link *link, gb_list_cursor *cursor)
{
    gb_lane_entry entry;
    while (!link->is_doomed && gb_lane_list_next(GB_FRAME_PARTIAL, cursor, &entry)) {
        const gb_participant *p = know_participant(e, link, entry.index);
        gb_peer *peer = p == NULL || p->is_self ? NULL : peer_at(e, p->slot);
        if (peer != NULL) {
            gb_transfer_on_partial(e, link, peer, (gb_lane)entry.lane, entry.version);
        }
    }
}
