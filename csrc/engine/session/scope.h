/* SPDX-License-Identifier: Apache-2.0 */
/* scope.h: refusing members whose addresses do not fit a strict network type. */
#ifndef GB_ENGINE_SESSION_SCOPE_H
#define GB_ENGINE_SESSION_SCOPE_H

#include "engine/core/context.h"

#define SCOPE_TEXT_SIZE 256

/* Whether the sender of a HELLO or WELCOME must be refused. If so, `text` says why, in words that
 * suit the logs of both nodes. A node that advertises no numeric address is accepted. */
bool scope_refuses(const gb_engine *e, const gb_hello *hello, char text[SCOPE_TEXT_SIZE]);

#endif
