/* SPDX-License-Identifier: Apache-2.0 */
/* heartbeat.h: the form of HEARTBEAT and HEARTBEAT-ACK that needs GB_FEATURE_SKIP. */
#ifndef GB_CODEC_HEARTBEAT_H
#define GB_CODEC_HEARTBEAT_H

#include <goferbroke/message.h>

/* A HEARTBEAT with `map_hash` that offers to skip the next `skips` heartbeats, or a HEARTBEAT-ACK
 * that confirms the hash and grants so many. Errors: GB_ENOMEM. */
gb_err gb_heartbeat_encode_skips(gb_out *out, uint8_t frame_type, uint32_t request_id,
                                 uint64_t map_hash, uint8_t skips);

/* Removes the count from the end of `payload` and returns it, or returns 0 if there is none. The
 * rest is for gb_heartbeat_decode. A load takes at least three bytes, so the size is unambiguous.
 */
static inline uint8_t gb_heartbeat_take_skips(uint8_t frame_type, gb_slice *payload)
{
    if (payload->len != (frame_type == GB_FRAME_HEARTBEAT ? sizeof(uint64_t) : 0) + 1) {
        return 0;
    }
    payload->len--;
    return payload->base[payload->len];
}

#endif
