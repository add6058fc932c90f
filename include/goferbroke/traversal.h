/* SPDX-License-Identifier: Apache-2.0 */
/* traversal.h: NAT traversal for programs that drive a gb_engine themselves, such as a simulator. A
 * gb_node needs none of this. docs/design/LINKS.md describes the protocol.
 *
 * It is off until it is enabled. The engine then carries relayed links by itself, over its other
 * links, and the driver only has to carry out GB_EFFECT_PUNCH. The driver must give
 * gb_engine_accepted the caller's address and port as they appear after any NAT. */
#ifndef GOFERBROKE_TRAVERSAL_H
#define GOFERBROKE_TRAVERSAL_H

#include <goferbroke/engine.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Call it before gb_engine_join. Without `may_relay` the node neither relays for others nor uses a
 * relayed link. */
GB_EXTERN void gb_engine_enable_traversal(gb_engine *engine, bool may_relay);

/* gb_effect.kind, with link, host (numeric), port and timeout_us. Dial that address from the local
 * address and port of the punch's carrier link. The peer dials back at the same moment, and the two
 * attempts become one connection. Answer with gb_engine_connected or gb_engine_closed. */
enum { GB_EFFECT_PUNCH = 5 };

/* For the link of a GB_EFFECT_PUNCH: the carrier link, and whether this side acts as the one that
 * accepted the connection. Returns false if the link is no such link, or is gone. */
GB_EXTERN bool gb_engine_punch_route(const gb_engine *engine, uint64_t link, uint64_t *carrier,
                                     bool *is_acceptor);

#ifdef __cplusplus
}
#endif

#endif
