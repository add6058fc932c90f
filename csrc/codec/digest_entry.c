/* SPDX-License-Identifier: Apache-2.0 */
/* digest_entry.c: one participant in a digest, and GRAFT, which is a list of such entries. */
#include "codec/fields.h"
#include "codec/out.h"

_Static_assert(5 + (size_t)GB_LIST_COUNT_MAX * GB_DIGEST_ENTRY_SIZE_MAX <= GB_FRAME_PAYLOAD_MAX,
               "a GRAFT of every participant fits a frame");

uint8_t *gb_digest_entries_write(uint8_t *at, const gb_digest_entry *entries, uint32_t count,
                                 uint32_t previous)
{
    for (const gb_digest_entry *entry = entries; count > 0; count--, entry++) {
        uint32_t index = entry->index;
        unsigned mask = entry->lane_mask;
        if (GB_UNLIKELY(index >= GB_PARTICIPANTS_MAX || mask > GB_LANE_MASK_ALL)) {
            return NULL;
        }
        at += gb_varint_encode(at, gb_zigzag_encode((int64_t)index - (int64_t)previous));
        previous = index;
        *at++ = (uint8_t)mask;
        for (; mask != 0; mask &= mask - 1) {
            at += gb_varint_encode(at, entry->version[__builtin_ctz(mask)]);
        }
    }
    return at;
}

bool gb_digest_entry_next(gb_list_cursor *cursor, gb_digest_entry *entry)
{
    if (cursor->left == 0) {
        return false;
    }
    gb_reader reader;
    gb_cursor_read(cursor, &reader);
    gb_digest_entry_read(&reader, cursor->previous, entry);
    gb_cursor_advance(cursor, &reader);
    cursor->previous = entry->index;
    return true;
}

gb_err gb_digest_entries_check(gb_reader *reader, uint32_t count)
{
    uint64_t previous = 0;
    for (uint32_t i = 0; i < count && reader->err == GB_OK; i++) {
        gb_digest_entry entry;
        gb_digest_entry_read(reader, previous, &entry);
        previous = entry.index;
    }
    return gb_reader_finish(reader);
}

/* ---- GRAFT ----------------------------------------------------------------------------------- */

gb_err gb_graft_encode(gb_out *out, const gb_digest_entry *entries, uint32_t count)
{
    if (count > GB_LIST_COUNT_MAX) {
        return GB_EINVAL;
    }
    gb_err err = gb_out_reserve(out, GB_FRAME_HEADER_SIZE + GB_VARINT_SIZE_MAX +
                                         (size_t)count * GB_DIGEST_ENTRY_SIZE_MAX);
    if (err != GB_OK) {
        return err;
    }
    size_t start = out->len;
    uint8_t *at = out->base + start + GB_FRAME_HEADER_SIZE;
    at += gb_varint_encode(at, count);
    at = gb_digest_entries_write(at, entries, count, 0);
    if (at == NULL) {
        return GB_EINVAL;
    }
    out->len = (size_t)(at - out->base);
    return gb_out_frame_finish(out, start, GB_FRAME_GRAFT, 0);
}

gb_err gb_graft_decode(gb_slice payload, gb_list_cursor *cursor)
{
    gb_reader reader;
    gb_reader_init(&reader, payload);
    gb_list_cursor result = {.left = gb_read_count(&reader, GB_LIST_COUNT_MAX)};
    gb_reader entries = reader;
    result.rest = gb_read_rest(&reader);
    gb_err err = gb_digest_entries_check(&entries, result.left);
    if (err != GB_OK) {
        return err;
    }
    *cursor = result;
    return GB_OK;
}

bool gb_graft_next(gb_list_cursor *cursor, gb_digest_entry *entry)
{
    return gb_digest_entry_next(cursor, entry);
}
