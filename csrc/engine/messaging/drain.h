/* SPDX-License-Identifier: Apache-2.0 */
/* drain.h: before a node leaves, it refuses new calls, waits for the answers of running ones, and
 * sends the events that it has emitted. */
#ifndef GB_ENGINE_MESSAGING_DRAIN_H
#define GB_ENGINE_MESSAGING_DRAIN_H

#include <goferbroke/engine.h>

/* When the drain ends, unless something happens first; not after e->now if it has ended. Only while
 * the engine is draining. */
gb_time_us gb_drain_ends_at(const gb_engine *e);

#endif
