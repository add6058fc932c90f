/* SPDX-License-Identifier: Apache-2.0 */
/* forget.c: removing a departed member from all nodes on request, before its retention ends.
 *
 * The request is flooded: a node forwards it once, when it reaps the member. A node that misses the
 * flood disagrees with its peers about the map, and anti-entropy then brings it the tombstone. */
#include "engine/membership/forget.h"

#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/membership/status.h"
#include "platform/limits.h"
#include "state/map.h"

gb_err forget_request(gb_engine *e, gb_slice name)
{
    const gb_participant *p = gb_map_find(e->map, name);
    gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
    if (peer == NULL || !peer->is_announced) {
        return GB_EUNKNOWN_NODE;
    }
    if (peer_is_live(peer)) {
        return GB_EBUSY;
    }
    peer->is_forget_requested = true;
    /* Backdating the departure ends the retention time now. */
    peer->departed_at = e->now - e->settings.departed_retention_us;
    plan_forgetting(e, peer);
    return GB_OK;
}

void forget_forward(gb_engine *e, const gb_peer *peer)
{
    const gb_index_entry entry = {.name = peer_name(e, peer),
                                  .generation = peer->generation,
                                  .incarnation = peer->incarnation,
                                  .departed = FORGET_DEPARTED};
    ENGINE_EACH_LINK(e, link)
    {
        if (link_is_member(link) && link->peer != peer) {
            forget_send_entry(e, link, entry);
        }
    }
}

void forget_send_entry(gb_engine *e, gb_link *link, gb_index_entry entry)
{
    /* A reaped member has no slot, so the entry takes an index that no participant has. If all are
     * taken, it borrows this node's own index, which is defined again when it is next needed. */
    entry.index = gb_map_slot_end(e->map);
    if (entry.index == GB_PARTICIPANTS_MAX) {
        entry.index = e->self->slot;
        know_redefine_on(link, e->self->slot);
    }
    (void)link_encoded(e, link, gb_index_encode(&link->out, &entry, 1));
}
