/* SPDX-License-Identifier: Apache-2.0 */
/* tunnel.h: byte streams through a relay, which carry relayed links.
 *
 * A tunnel has two hops, each on a direct link of the relay (its carrier). The relay only joins two
 * links that it already has, and never dials. An end may have GB_TUNNEL_WINDOW bytes
 * unacknowledged, which the relay enforces, so no queue grows without bound. At an end, the tunnel
 * has the id of the link that it carries, and outlives that link until the driver closes it. */
#ifndef GB_ENGINE_TRAVERSAL_TUNNEL_H
#define GB_ENGINE_TRAVERSAL_TUNNEL_H

#include "engine/core/link.h"
#include "engine/core/peer.h"

/* Effects for a driver that wraps tunnels (engine/driver.h). Otherwise the engine consumes them. */
enum {
    GB_EFFECT_TUNNEL_DIALLED = 6,  /* link: answer with gb_engine_connected */
    GB_EFFECT_TUNNEL_ACCEPTED = 7, /* link: the engine has opened it, and waits for its HELLO */
    GB_EFFECT_TUNNEL_DATA = 8,     /* link, buffer: give the buffer back with gb_engine_recycle */
    GB_EFFECT_TUNNEL_LOST = 9,     /* link: answer with gb_engine_closed and GB_CLOSE_RELAY */
};

/* Opens a relayed link to `target` through the peer of `carrier`, if the limits allow. */
void tunnel_dial(gb_engine *e, gb_link *carrier, const gb_peer *target);
void tunnel_frame(gb_engine *e, gb_link *carrier, const gb_frame *frame);
/* Queues `bytes`, of which `owed` count as the link's own once they have left. Returns false if the
 * link has no tunnel. */
bool tunnel_write(gb_engine *e, uint64_t link, gb_slice bytes, size_t owed);
/* Moves waiting data onto the touched carriers, as far as their send windows allow, because their
 * heartbeats wait behind it. Call before feeding the links: it makes room on relayed ones. */
void tunnel_feed(gb_engine *e);
/* Bytes that cannot be sent now are dropped. Returns false if the link has no tunnel. */
bool tunnel_end(gb_engine *e, uint64_t link);
/* Ends every tunnel on a link that is closing. */
void tunnel_carrier_lost(gb_engine *e, const gb_link *carrier);
void tunnel_deinit(gb_engine *e);

#endif
