/* SPDX-License-Identifier: Apache-2.0 */
/* tombstones.h: purging expired tombstones. */
#ifndef GB_ENGINE_REPLICATION_TOMBSTONES_H
#define GB_ENGINE_REPLICATION_TOMBSTONES_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"

/* Purge tombstones whose time is over: with each round, and soon again where there were many. */
void engine_purge(gb_engine *e);
/* Whether the node has deleted this key of its user lane since its latest break, and has purged the
 * tombstone. It remembers only the latest such keys. */
bool gb_tombstones_was_purged(const gb_engine *e, gb_slice group, gb_slice key);

#endif
