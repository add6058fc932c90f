/* SPDX-License-Identifier: Apache-2.0 */
/* dispatch.h: dispatching the frames of a link by state, role and type. */
#ifndef GB_ENGINE_SESSION_DISPATCH_H
#define GB_ENGINE_SESSION_DISPATCH_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

/* Bytes of an existing link. */
void receive_bytes(gb_engine *e, gb_link *link, gb_slice bytes);

#endif
