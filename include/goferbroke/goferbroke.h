/* SPDX-License-Identifier: Apache-2.0 */
/* The umbrella header: everything public, in layer order.
 *
 * A program compiled against one release runs with every later library. For that, each public
 * struct is one of three kinds:
 *
 *   - Options structs begin with `size` and may grow at the end. Zero the whole struct, set `size`
 *     to its sizeof, then set the fields you need. The library accepts the size of every earlier
 *     release and uses defaults for the missing fields. It accepts a larger size only if all the
 *     bytes that it does not know are zero. Otherwise it returns GB_EINVAL.
 *   - gb_event, gb_known and gb_problem are allocated by the library and may grow at the end. Do
 * not pass a copy of one back to the library.
 *   - All other structs are frozen: their size and layout never change. New settings and statistics
 *     come as new functions, or as new structs that begin with `size`. */
#ifndef GOFERBROKE_GOFERBROKE_H
#define GOFERBROKE_GOFERBROKE_H

/* Layer 0, platform. */
#include "goferbroke/export.h"
#include "goferbroke/version.h"
#include "goferbroke/err.h"
#include "goferbroke/limits.h"
#include "goferbroke/types.h"
#include "goferbroke/alloc.h"

/* Shard placement, which needs only the platform layer. */
#include "goferbroke/placement.h"

/* Layer 1, codec. */
#include "goferbroke/frame.h"
#include "goferbroke/message.h"

/* Layer 3, engine (event.h: what a node tells its host). */
#include "goferbroke/event.h"
#include "goferbroke/engine.h"
#include "goferbroke/traversal.h"
#include "goferbroke/messaging.h"
#include "goferbroke/cluster_config.h"
#include "goferbroke/shared.h"
#include "goferbroke/services.h"

/* Layer 4, detector. */
#include "goferbroke/detector.h"

/* Layer 5, transport. */
#include "goferbroke/node.h"
#include "goferbroke/config.h"
#include "goferbroke/values.h"
#include "goferbroke/flat.h"
#include "goferbroke/diagnostics.h"
#include "goferbroke/monitoring.h"

#endif
