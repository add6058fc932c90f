/* SPDX-License-Identifier: Apache-2.0 */
/* apply.h: applying a received DELTAS frame. */
#ifndef GB_ENGINE_REPLICATION_APPLY_H
#define GB_ENGINE_REPLICATION_APPLY_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

void push_deltas(gb_engine *e, gb_link *link, const gb_frame *frame);

#endif
