/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/session/bulk.h"

#include "engine/core/link_table.h"
#include "engine/core/peer.h"
#include "engine/core/upcalls.h"

bool bulk_is_member(const gb_engine *e, const gb_hello *hello)
{
    const gb_peer *peer = peer_find_live(e, hello->name, hello->generation);
    return peer != NULL && peer->instance == hello->instance &&
           (hello->features & e->features & GB_FEATURE_CALLS) != 0;
}

void bulk_open(gb_engine *e, gb_link *link)
{
    link->role = GB_ROLE_BULK;
    gb_link_enter(e, link, LINK_OPEN);
    link_touch(link);
}

void bulk_welcome(gb_engine *e, gb_link *link, const gb_hello *hello)
{
    const gb_peer *peer = peer_find_live(e, hello->name, link->dial.expected_generation);
    if (bulk_is_member(e, hello) && peer != NULL && peer->slot == link->dial.expected_slot) {
        bulk_open(e, link);
    } else {
        link_doom(link, GB_CLOSE_BY_US);
    }
}

gb_time_us bulk_due(gb_engine *e, gb_link *link)
{
    /* The acceptor waits longer, so that it does not close under a request that is on its way. */
    gb_time_us used_until =
        link->messages.kept_until > link->opened_at ? link->messages.kept_until : link->opened_at;
    gb_time_us at = used_until + (link->is_dialled ? 0 : e->settings.link_timeout_us);
    if (e->now < at) {
        return at;
    }
    link_bye(e, link, GB_CLOSE_BY_US, GB_OK, "idle");
    return GB_NO_TIME;
}
