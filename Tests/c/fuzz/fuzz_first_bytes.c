/* SPDX-License-Identifier: Apache-2.0 */
/* Protocol detection: a stream gives the same result whole and in pieces, agrees with the frame
 * parser, and loses no byte.
 *
 * Input: one byte whose bits say after which bytes the stream is split, then the stream. */
#include <string.h>

#include "goferbroke/frame.h"
#include "platform/assert.h"
#include "net/first_bytes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static gb_protocol detect_in_pieces(gb_slice stream, uint8_t splits)
{
    gb_first_bytes first = {0};
    size_t begin = 0;
    for (size_t end = 1; end <= stream.len; end++) {
        if (end < stream.len && (end > 8 || (splits & (1u << (end - 1))) == 0)) {
            continue;
        }
        gb_slice piece = gb_slice_make(stream.base + begin, end - begin);
        gb_protocol protocol = gb_first_bytes_add(&first, piece);
        /* The caller passes on the stored bytes and then the deciding piece. */
        GB_ASSERT(first.size == (protocol == GB_PROTOCOL_UNDECIDED ? end : begin));
        GB_ASSERT(memcmp(first.bytes, stream.base, first.size) == 0);
        if (protocol != GB_PROTOCOL_UNDECIDED) {
            return protocol;
        }
        begin = end;
    }
    return GB_PROTOCOL_UNDECIDED;
}

static bool parser_accepts_magic(gb_slice stream)
{
    gb_parser *parser = NULL;
    GB_ASSERT(gb_parser_open(NULL, 4096, &parser) == GB_OK);
    gb_frame frame;
    gb_err err = gb_parser_next(parser, &stream, &frame);
    gb_parser_close(parser);
    return err != GB_EMAGIC;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    gb_slice stream = gb_slice_make(data + 1, size - 1);
    gb_first_bytes first = {0};
    gb_protocol whole = gb_first_bytes_add(&first, stream);
    GB_ASSERT(detect_in_pieces(stream, data[0]) == whole);
    GB_ASSERT(whole != GB_PROTOCOL_UNDECIDED || stream.len < GB_FIRST_BYTES_MAX);
    bool is_handshake_record = stream.len >= 2 && stream.base[0] == 22 && stream.base[1] == 3;
    GB_ASSERT((whole == GB_PROTOCOL_TLS) == is_handshake_record);
    if (stream.len >= GB_FRAME_HEADER_SIZE) {
        GB_ASSERT((whole == GB_PROTOCOL_PLAIN) == parser_accepts_magic(stream));
    }
    return 0;
}
