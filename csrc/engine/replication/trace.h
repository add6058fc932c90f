/* SPDX-License-Identifier: Apache-2.0 */
/* trace.h: tells the host when and from which neighbour a trace mark arrived. */
#ifndef GB_ENGINE_REPLICATION_TRACE_H
#define GB_ENGINE_REPLICATION_TRACE_H

#include "engine/core/context.h"
#include "state/map.h"

/* Reports the mark of `p` if its version is above `before`. `source` is NULL for an own mark. */
void trace_note(gb_engine *e, const gb_participant *p, uint64_t before, const gb_link *source,
                bool is_pulled);

#endif
