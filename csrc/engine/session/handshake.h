/* SPDX-License-Identifier: Apache-2.0 */
/* handshake.h: the handshake: HELLO, WELCOME and REJECT. */
#ifndef GB_ENGINE_SESSION_HANDSHAKE_H
#define GB_ENGINE_SESSION_HANDSHAKE_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

void engine_fill_hello(const gb_engine *e, gb_hello *hello);
void handshake_begin(gb_engine *e, gb_link *link);
void handshake_hello(gb_engine *e, gb_link *link, const gb_frame *frame);
void handshake_welcome(gb_engine *e, gb_link *link, const gb_frame *frame);
void handshake_reject(gb_engine *e, gb_link *link, const gb_frame *frame);
/* What a peer says that dialled us and hangs up. */
void handshake_bye(gb_engine *e, gb_link *link, const gb_notice *notice);
/* The first frame after the WELCOME that a held link waited for: it is open now, or doomed. */
void handshake_answered(gb_engine *e, gb_link *link);

#endif
