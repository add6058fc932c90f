/* SPDX-License-Identifier: Apache-2.0 */
/* push.h: eager push of changes along one spanning tree for each origin. */
#ifndef GB_ENGINE_REPLICATION_PUSH_H
#define GB_ENGINE_REPLICATION_PUSH_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "state/map.h"

/* A lane of our own has changed. */
void push_own(gb_engine *e, gb_lane lane);
/* System facts are not worth a message each, so their lane is pushed only for shared values and
 * service instances. */
static inline bool lane_uses_trees(const gb_engine *e, gb_lane lane)
{
    return lane != GB_LANE_SYSTEM || e->shared.is_used || e->catalog.has_records;
}
static inline bool lane_is_pushed(const gb_engine *e, gb_lane lane)
{
    /* Who is accused must hear of it in time to refute, however slowly data may spread. */
    bool is_for_rounds = (engine_is_paper(e) || e->settings.is_push_disabled) && lane_is_data(lane);
    return lane_uses_trees(e, lane) && !is_for_rounds;
}
/* A joining node would get new members before the list, and take them for the whole cluster. */
static inline bool link_awaits_members(const gb_link *link)
{
    return !link->exchange.was_exchanged && !link->versions.is_agreed;
}
/* A lane that was at version `before`, to all but where its news came from. */
void push_changed(gb_engine *e, const gb_participant *p, gb_lane lane, uint64_t before,
                  const gb_link *source);

#endif
