/* SPDX-License-Identifier: Apache-2.0 */
/* inventory.c: see inventory.h. */
#include "codec/inventory.h"

#include "codec/out.h"
#include "platform/assert.h"

gb_err gb_inventory_encode(gb_out *out, uint8_t type, uint32_t request_id, gb_slice summary)
{
    GB_ASSERT(type == GB_FRAME_SEEN || type == GB_FRAME_INVENTORY);
    gb_writer writer;
    gb_err err = gb_out_frame_open(out, summary.len, &writer);
    if (err == GB_OK) {
        gb_writer_bytes(&writer, summary);
        gb_out_frame_close(out, &writer, summary.len, type, request_id);
    }
    return err;
}
