/* SPDX-License-Identifier: Apache-2.0 */
/* traversal.h: DIAL-BACK, PUNCH and TUNNEL (docs/protocol/EXTENSIONS.md).
 *
 * Encoders take valid fields and fail only with GB_ENOMEM. Decoders fail with GB_EMALFORMED, and
 * lend slices from the payload. */
#ifndef GB_CODEC_TRAVERSAL_H
#define GB_CODEC_TRAVERSAL_H

#include "goferbroke/message.h"

/* The longest numeric address, with room to spare. */
#define GB_NUMERIC_HOST_SIZE_MAX 63
/* Bytes that may be unacknowledged in each direction of a tunnel. */
#define GB_TUNNEL_WINDOW ((size_t)128 * 1024)

typedef struct gb_dial_back {
    bool has_failed;
    bool is_relay;     /* the sender relays for others */
    gb_slice observed; /* the receiver's host as the sender sees it */
} gb_dial_back;

/* With an empty host it asks for a punch to that member. Otherwise it says where to dial it. */
typedef struct gb_punch {
    gb_slice name;
    uint64_t generation;
    gb_slice host;
    uint16_t port;
} gb_punch;

enum {
    GB_TUNNEL_OPEN = 1,     /* to the relay: name and generation of the target */
    GB_TUNNEL_INCOMING = 2, /* from the relay to the target */
    GB_TUNNEL_DATA = 3,     /* bytes, 1 to GB_TUNNEL_WINDOW of them */
    GB_TUNNEL_ACK = 4,      /* number: bytes that were delivered */
    GB_TUNNEL_CLOSE = 5,
};
typedef struct gb_tunnel_message {
    uint8_t kind;
    gb_slice bytes;  /* the name, or the data */
    uint64_t number; /* the generation, or the acknowledged bytes */
} gb_tunnel_message;

gb_err gb_dial_back_encode(gb_out *out, const gb_dial_back *message);
gb_err gb_dial_back_decode(gb_slice payload, gb_dial_back *out);
gb_err gb_punch_encode(gb_out *out, const gb_punch *message);
gb_err gb_punch_decode(gb_slice payload, gb_punch *out);
gb_err gb_tunnel_encode(gb_out *out, uint32_t tunnel_id, const gb_tunnel_message *message);
gb_err gb_tunnel_decode(gb_slice payload, gb_tunnel_message *out);

#endif
