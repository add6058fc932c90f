/* SPDX-License-Identifier: Apache-2.0 */
/* engine.h: opening an engine, input events, the tick, the flush and the output of effects. */
#ifndef GB_ENGINE_ENGINE_H
#define GB_ENGINE_ENGINE_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"

/* What could not be done inside a callback of the map: refutations, conflicts, a new generation. */
void engine_settle(gb_engine *e);

#endif
