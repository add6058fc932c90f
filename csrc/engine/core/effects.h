/* SPDX-License-Identifier: Apache-2.0 */
/* effects.h: the queue of effects, and copies of events for the host. */
#ifndef GB_ENGINE_CORE_EFFECTS_H
#define GB_ENGINE_CORE_EFFECTS_H

#include <goferbroke/engine.h>

#include "engine/core/context.h"

/* Memory of what is over: a link that was quiet for a round keeps less than this of each kind. */
#define ENGINE_QUIET_KEPT ((size_t)1024)
#define ENGINE_QUIET_BUFFERS 2u

gb_event event_make(const gb_engine *e, uint32_t kind);
/* Queue a copy of `event` for the host. */
void effect_notify(gb_engine *e, const gb_event *event);
/* Queues one GB_EVENT_USER for each of the valid `entries` of a batch. false: no memory. */
bool effect_notify_batch(gb_engine *e, gb_slice sender, uint64_t generation, gb_slice entries);
/* The next event of an ENGINE_EFFECT_BATCH. After the last, it frees the batch and returns false.
 */
bool effect_unpack(gb_engine *e, gb_queued_effect *batch, gb_effect *out);
/* false: no memory. */
bool effect_close(gb_engine *e, uint64_t link);
void effects_deinit(gb_engine *e);
/* Each round: what grew under load and is not needed now goes. */
void effects_trim(gb_engine *e);
/* The driver drains after each flush, so the queue's length is bounded by what one batch of events
 * can cause; its memory stays for the next batch. */
gb_queued_effect *effect_add(gb_engine *e);
void event_free(gb_engine *e, gb_event *event);

#endif
