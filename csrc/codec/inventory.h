/* SPDX-License-Identifier: Apache-2.0 */
/* inventory.h: SEEN and INVENTORY, which both carry a summary (docs/protocol/EXTENSIONS.md). */
#ifndef GB_CODEC_INVENTORY_H
#define GB_CODEC_INVENTORY_H

#include "goferbroke/message.h"

#define GB_FEATURE_INVENTORY UINT64_C(0x800)

enum {
    GB_FRAME_SEEN = 32,
    GB_FRAME_INVENTORY = 33,
};

/* `type` is one of the two. INVENTORY has the request id of its SEEN. Errors: GB_ETOOBIG,
 * GB_ENOMEM. */
gb_err gb_inventory_encode(gb_out *out, uint8_t type, uint32_t request_id, gb_slice summary);

#endif
