/* SPDX-License-Identifier: Apache-2.0 */
/* forget.h: FORGET, the flooded request to forget reaped members (docs/protocol/EXTENSIONS.md). */
#ifndef GB_CODEC_FORGET_H
#define GB_CODEC_FORGET_H

#include "goferbroke/message.h"

#define GB_FEATURE_FORGET UINT64_C(0x2000)

enum { GB_FRAME_FORGET = 36 };

typedef struct gb_forget_request {
    uint32_t id;       /* random; a node carries out each request once */
    uint8_t hops_left; /* how often it may still be forwarded */
    gb_slice name;     /* a name or "HOST:PORT"; empty: all reaped members */
} gb_forget_request;

/* Errors: GB_ENOMEM. */
gb_err gb_forget_encode(gb_out *out, const gb_forget_request *request);
/* `out->name` lies in `payload`. Errors: GB_EMALFORMED. */
gb_err gb_forget_decode(gb_slice payload, gb_forget_request *out);

#endif
