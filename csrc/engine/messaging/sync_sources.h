/* SPDX-License-Identifier: Apache-2.0 */
/* sync_sources.h: finds out which peers are synced, for a node that wants to pass over a member.
 *
 * The node asks once on a link, and the peer answers as soon as it is synced. The answer lists the
 * members that have restarted, because those may have lost a write that they confirmed. A healthy
 * join sends neither frame. */
#ifndef GB_ENGINE_MESSAGING_SYNC_SOURCES_H
#define GB_ENGINE_MESSAGING_SYNC_SOURCES_H

#include "engine/core/link.h"

/* Does nothing if the link was asked before, or if its peer does not know the question. */
void gb_sync_sources_ask(gb_engine *e, gb_link *link);
/* Handles ASK-SYNCED and SYNCED. */
void gb_sync_sources_receive(gb_engine *e, gb_link *link, const gb_frame *frame);
/* Call when this node has become synced. It answers the peers that have asked. */
void gb_sync_sources_announce(gb_engine *e);

#endif
