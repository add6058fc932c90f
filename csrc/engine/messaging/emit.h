/* SPDX-License-Identifier: Apache-2.0 */
/* emit.h: user events for which the host does not wait.
 *
 * Each member has a bounded queue here, its outlet. The events at the head of an outlet leave as
 * one ordinary call, a batch, and the next batch leaves when the member has answered. So routes,
 * retries and "at most once" are those of all calls, and the order holds on any path. Members with
 * the same events at their heads share one call. */
#ifndef GB_ENGINE_MESSAGING_EMIT_H
#define GB_ENGINE_MESSAGING_EMIT_H

#include "engine/messaging/outbound.h"

/* `call` has passed gb_emit_check. Errors: GB_ENOMEM (no member gets the event). */
gb_err emit_start(gb_engine *e, const gb_call *call);
/* Starts the batches that are due, and sets the next wake-up. */
void emit_work(gb_engine *e);
/* A member's outcome of a call that emit_work has started. */
void emit_settle(gb_engine *e, const gb_target *target, uint32_t event_count, gb_err code);
/* Until when a leave should wait for members that may still take their events. Suspect and silent
 * members do not count. GB_NO_TIME: a batch has yet to leave. */
gb_time_us emit_awaited_until(const gb_engine *e);
/* Counts all events that have not left as missed. */
void emit_stop(gb_engine *e);
void emit_deinit(gb_engine *e);

#endif
