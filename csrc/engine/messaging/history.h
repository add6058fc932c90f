/* SPDX-License-Identifier: Apache-2.0 */
/* history.h: the bounded memory of delivered calls, which makes delivery at most once.
 *
 * When the oldest call is evicted, its number becomes the floor of its caller. A call at or below
 * the floor may have been delivered, so it is not delivered again. */
#ifndef GB_ENGINE_MESSAGING_HISTORY_H
#define GB_ENGINE_MESSAGING_HISTORY_H

#include "engine/messaging/inbound.h"

void history_init(gb_engine *e, gb_messaging *m);
void history_deinit(gb_engine *e);
/* Takes a call that is in no list, and frees it unless it was delivered. */
void history_add(gb_engine *e, gb_inbound *in);
void history_remove(gb_engine *e, gb_inbound *in);
/* Whether a call that is not in the history may have been evicted from it. */
bool history_is_forgotten(const gb_engine *e, const gb_inbound *in);
/* Whether emitted events are later than all that were delivered from their sender. It then
 * remembers them as the latest. Errors: GB_EANSWER_LOST (they are not), GB_EOVERLOADED (no memory).
 */
gb_err history_keep_order(gb_engine *e, const gb_inbound *in);
/* Records the outcome. If the payload is dropped later, the outcome becomes GB_EANSWER_LOST. */
void history_keep_answer(gb_engine *e, gb_inbound *in, gb_err code, gb_slice payload);
/* Drops the payloads of calls that are past their deadline, and sets the next wake-up. */
void history_work(gb_engine *e);

#endif
