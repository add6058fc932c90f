/* SPDX-License-Identifier: Apache-2.0 */
/* engine.h: opening an engine, input events, the tick, the flush and the output of effects. */
#ifndef GB_ENGINE_ENGINE_H
#define GB_ENGINE_ENGINE_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"

/* What could not be done inside a callback of the map: refutations, conflicts, a new generation. */
void engine_settle(gb_engine *e);
/* commands.c. Puts settings into force, whether they come from the host or from the cluster. */
void gb_engine_apply_settings(gb_engine *e, const gb_engine_settings *settings);

#endif
