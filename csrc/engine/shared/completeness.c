/* SPDX-License-Identifier: Apache-2.0 */
/* completeness.c: see completeness.h. */
#include "engine/shared/completeness.h"

#include "codec/inventory.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/shared/holders.h"
#include "engine/shared/values.h"

#define RESTORED_FLAG "restored"
#define FLAG_RETRY ENGINE_S

bool gb_completeness_is_restoring(const gb_engine *e, const gb_peer *peer)
{
    /* An inventory lists the restored entries, and does not depend on the member's own sync. */
    const gb_link *link = peer->link;
    bool has_inventory =
        link != NULL && link_is_member(link) && (link->features & GB_FEATURE_INVENTORY) != 0;
    return !has_inventory && peer->holds_shared &&
           gb_values_has_flag(peer_participant(e, peer), GB_SHARED_FLAG_GROUP, RESTORED_FLAG);
}

bool gb_completeness_awaits_member(const gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer_is_live(peer) && !peer_is_self(e, peer) &&
            gb_completeness_is_restoring(e, peer)) {
            return true;
        }
    }
    return false;
}

gb_time_us gb_completeness_work(gb_engine *e, bool has_lanes)
{
    gb_shared_values *v = gb_values_of(e);
    gb_completeness *c = &v->completeness;
    c->is_restored = c->is_restored && !(has_lanes && gb_holders_have_all(&v->table));
    if (c->has_flag != c->is_restored &&
        gb_values_set_flag(e, GB_SHARED_FLAG_GROUP, RESTORED_FLAG, c->is_restored) != GB_OK) {
        return e->now + FLAG_RETRY;
    }
    c->has_flag = c->is_restored;
    return GB_NO_TIME;
}
