/* SPDX-License-Identifier: Apache-2.0 */
/* hello.h: the fields of HELLO that the frozen gb_hello struct has no room for. */
#ifndef GB_CODEC_HELLO_H
#define GB_CODEC_HELLO_H

#include "goferbroke/message.h"

/* Appends a client's token to the HELLO that starts at offset `start` of `out` and ends it.
 * Errors: GB_ENOMEM. */
gb_err gb_hello_append_token(gb_out *out, size_t start, gb_slice token);

/* The token of a client's HELLO, lent from `payload`; empty if it is absent or malformed. */
gb_slice gb_hello_token(gb_slice payload);

#endif
