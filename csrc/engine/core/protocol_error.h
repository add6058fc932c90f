/* SPDX-License-Identifier: Apache-2.0 */
/* protocol_error.h: why a link to a member ended with an ERROR frame. */
#ifndef GB_ENGINE_CORE_PROTOCOL_ERROR_H
#define GB_ENGINE_CORE_PROTOCOL_ERROR_H

#include <goferbroke/engine.h>
#include <goferbroke/limits.h>

typedef enum gb_error_finder {
    GB_FOUND_BY_THIS_NODE, /* in a frame of the peer */
    GB_FOUND_BY_PEER,      /* in a frame of this node */
} gb_error_finder;

typedef struct gb_protocol_error {
    gb_err code; /* GB_OK: there is none. A peer may send any negative number. */
    gb_error_finder finder;
    uint8_t frame_type; /* 0: unknown, because the framing failed or the peer found the error */
    char peer[GB_NAME_SIZE_MAX + 1];
    char text[GB_ERROR_TEXT_MAX + 1]; /* printable ASCII */
} gb_protocol_error;

#endif
