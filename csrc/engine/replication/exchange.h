/* SPDX-License-Identifier: Apache-2.0 */
/* exchange.h: answering digests in an anti-entropy exchange. */
#ifndef GB_ENGINE_REPLICATION_EXCHANGE_H
#define GB_ENGINE_REPLICATION_EXCHANGE_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

void gossip_digest(gb_engine *e, gb_link *link, const gb_frame *frame);

#endif
