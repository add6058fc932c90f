/* SPDX-License-Identifier: Apache-2.0 */
/* gather.h: collecting the reports of one crash at one observer, so that they spread together. */
#ifndef GB_ENGINE_REPLICATION_GATHER_H
#define GB_ENGINE_REPLICATION_GATHER_H

#include "engine/core/context.h"
#include "engine/core/peer.h"
#include "state/map.h"

/* Takes over the report of `reporter` that `crashed` has crashed. Returns false if the caller must
 * spread it. */
bool gb_gather_take(gb_engine *e, const gb_participant *reporter, const gb_peer *crashed);
/* Forwards or spreads the reports that were taken. Returns when it is due again. */
gb_time_us gb_gather_due(gb_engine *e);
/* Whether reports of this member's crash have just arrived in a calm cluster. */
bool gb_gather_concerns(const gb_engine *e, const gb_peer *peer);

#endif
