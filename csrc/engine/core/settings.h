/* SPDX-License-Identifier: Apache-2.0 */
/* settings.h: defaults and bounds of the settings. */
#ifndef GB_ENGINE_CORE_SETTINGS_H
#define GB_ENGINE_CORE_SETTINGS_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"

/* Flow control. Rates and tokens are in millionths of an update (per second). */
#define FLOW_ONE UINT64_C(1000000)
#define PPM UINT64_C(1000000)

#define ENGINE_HEARTBEAT_DEFAULT (2 * ENGINE_S)

/* Defaults and bounds of settings. */
void engine_fill_settings(gb_engine_settings *settings);
void flow_fill_settings(gb_engine_settings *settings);

#endif
