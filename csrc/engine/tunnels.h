/* SPDX-License-Identifier: Apache-2.0 */
/* tunnels.h: connects relayed links to their tunnels, unless the driver wraps them itself. */
#ifndef GB_ENGINE_TUNNELS_H
#define GB_ENGINE_TUNNELS_H

#include "engine/core/context.h"

/* Carries out an effect that concerns a relayed link. Returns false, and changes nothing, if the
 * effect is for the driver. */
bool tunnels_consume(gb_engine *e, gb_effect *effect);
/* Flushes what the consumed effects have caused. Returns true if there are effects again. */
bool tunnels_flush(gb_engine *e);

#endif
