/* SPDX-License-Identifier: Apache-2.0 */
/* scuttlebutt.h: classic Scuttlebutt mode (GossipMode = PAPER). */
#ifndef GB_ENGINE_REPLICATION_SCUTTLEBUTT_H
#define GB_ENGINE_REPLICATION_SCUTTLEBUTT_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

/* A round: one exchange with a live member chosen uniformly. */
void paper_round(gb_engine *e);
void paper_begin(gb_engine *e, gb_link *link);
/* A digest of a direct exchange came, and was learned from. */
void paper_digest(gb_engine *e, gb_link *link, const gb_frame *frame, const gb_digest *digest);

#endif
