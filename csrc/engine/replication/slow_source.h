/* SPDX-License-Identifier: Apache-2.0 */
/* slow_source.h: moves pulls away from a peer that delivers them slowly.
 *
 * A pull has one source, so a member on a slow link would hold back each node that happens to ask
 * it. The receiver cannot tell whose link is slow. So it tries one other peer, and then stays with
 * the faster one. Each move repeats the bytes that were in flight. */
#ifndef GB_ENGINE_REPLICATION_SLOW_SOURCE_H
#define GB_ENGINE_REPLICATION_SLOW_SOURCE_H

#include "engine/core/link.h"

/* `size` bytes of a pulled lane have come from its source, `link`. */
void gb_slow_source_note(gb_engine *e, gb_link *link, size_t size);

#endif
