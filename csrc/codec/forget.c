/* SPDX-License-Identifier: Apache-2.0 */
/* forget.c: see forget.h. */
#include "codec/forget.h"

#include "codec/fields.h"
#include "codec/out.h"
#include "platform/assert.h"
#include "platform/limits.h"

gb_err gb_forget_encode(gb_out *out, const gb_forget_request *request)
{
    GB_ASSERT(request->name.len <= GB_MISSING_NAME_SIZE_MAX);
    size_t size = 4 + 1 + gb_writer_slice_size(request->name.len);
    gb_writer writer;
    gb_err err = gb_out_frame_open(out, size, &writer);
    if (err == GB_OK) {
        gb_writer_be32(&writer, request->id);
        gb_writer_u8(&writer, request->hops_left);
        gb_writer_slice(&writer, request->name);
        gb_out_frame_close(out, &writer, size, GB_FRAME_FORGET, 0);
    }
    return err;
}

gb_err gb_forget_decode(gb_slice payload, gb_forget_request *out)
{
    gb_reader reader;
    gb_reader_init(&reader, payload);
    gb_forget_request request;
    request.id = gb_reader_be32(&reader);
    request.hops_left = gb_reader_u8(&reader);
    request.name = gb_read_bytes(&reader, GB_MISSING_NAME_SIZE_MAX, GB_EMALFORMED);
    if (gb_reader_finish(&reader) != GB_OK) {
        return GB_EMALFORMED;
    }
    *out = request;
    return GB_OK;
}
