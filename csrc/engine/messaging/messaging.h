/* SPDX-License-Identifier: Apache-2.0 */
/* messaging.h: what the rest of the engine calls in this folder. Except for the first two, these
 * functions may be called only if e->calls.state is not NULL. */
#ifndef GB_ENGINE_MESSAGING_MESSAGING_H
#define GB_ENGINE_MESSAGING_MESSAGING_H

#include <goferbroke/messaging.h>

#include "engine/core/link.h"

/* As gb_call_check, for gb_engine_emit. `call` becomes a copy of the present size. */
gb_err gb_emit_check(const gb_call *given, gb_call *call, gb_err_info *info);
void messaging_frame(gb_engine *e, gb_link *link, const gb_frame *frame);
/* Does the work that is due, and plans JOB_CALLS. */
void messaging_work(gb_engine *e);
/* Shares the link's window between its queued messages and gossip. Call it before feed_link. */
void messaging_feed(gb_engine *e, gb_link *link);
void messaging_link_lost(gb_engine *e, gb_link *link);
void messaging_stop(gb_engine *e);
void messaging_deinit(gb_engine *e);

#endif
