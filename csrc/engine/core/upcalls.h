/* SPDX-License-Identifier: Apache-2.0 */
/* upcalls.h: the only functions of session/ that lower folders may call. */
#ifndef GB_ENGINE_CORE_UPCALLS_H
#define GB_ENGINE_CORE_UPCALLS_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

/* Close after what was queued: tells the detector, forgets the link's knowledge and pulls. */
void link_close(gb_engine *e, gb_link *link, uint8_t cause);
/* As link_close, with a BYE before it. */
void link_bye(gb_engine *e, gb_link *link, uint8_t cause, gb_err code, const char *text);
/* The incumbent of a held link's name did or did not answer. */
void handshake_resume(gb_engine *e, gb_link *link, bool is_incumbent_there);

#endif
