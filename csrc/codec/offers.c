/* SPDX-License-Identifier: Apache-2.0 */
/* offers.c: see offers.h. */
#include "codec/offers.h"

#include "codec/fields.h"
#include "codec/out.h"

static gb_slice written_group(const gb_offer_entry *entry, gb_slice previous_group)
{
    return gb_slice_equal(entry->group, previous_group) ? gb_slice_make(NULL, 0) : entry->group;
}

static gb_slice group_before(const gb_offer_entry *entries, uint32_t position)
{
    return position > 0 ? entries[position - 1].group : gb_slice_make(NULL, 0);
}

size_t gb_offer_entry_size(const gb_offer_entry *entry, gb_slice previous_group)
{
    return gb_writer_slice_size(written_group(entry, previous_group).len) +
           gb_writer_slice_size(entry->key.len) + GB_OFFER_TAG_SIZE;
}

gb_err gb_offer_encode(gb_out *out, uint32_t index, const gb_offer_entry *entries, uint32_t count)
{
    GB_ASSERT(count <= GB_OFFER_COUNT_MAX);
    size_t size = gb_varint_size(index) + gb_varint_size(count);
    for (uint32_t i = 0; i < count; i++) {
        size += gb_offer_entry_size(&entries[i], group_before(entries, i));
    }
    gb_writer writer;
    gb_err err = gb_out_frame_open(out, size, &writer);
    if (err != GB_OK) {
        return err;
    }
    gb_writer_varint(&writer, index);
    gb_writer_varint(&writer, count);
    for (uint32_t i = 0; i < count; i++) {
        gb_writer_slice(&writer, written_group(&entries[i], group_before(entries, i)));
        gb_writer_slice(&writer, entries[i].key);
        gb_writer_bytes(&writer, gb_slice_make(entries[i].tag, GB_OFFER_TAG_SIZE));
    }
    gb_out_frame_close(out, &writer, size, GB_FRAME_OFFER, 0);
    return GB_OK;
}

static void read_offer_entry(gb_reader *reader, gb_offer_entry *entry)
{
    gb_slice group = gb_read_bytes(reader, GB_GROUP_SIZE_MAX, GB_EMALFORMED);
    if (group.len > 0) {
        entry->group = group;
    }
    entry->key = gb_read_bytes(reader, GB_KEY_SIZE_MAX, GB_EMALFORMED);
    gb_slice tag = gb_reader_bytes(reader, GB_OFFER_TAG_SIZE);
    gb_copy(entry->tag, tag.base, tag.len);
    if (entry->group.len == 0) {
        gb_reader_fail(reader, GB_EMALFORMED);
    }
}

gb_err gb_offer_decode(gb_slice payload, uint32_t *index, gb_list_cursor *entries)
{
    gb_reader reader;
    gb_reader_init(&reader, payload);
    *index = gb_read_index(&reader);
    uint32_t count = gb_read_count(&reader, GB_OFFER_COUNT_MAX);
    *entries = (gb_list_cursor){.left = count, .rest = gb_reader_rest(&reader)};
    gb_offer_entry entry = {0};
    for (uint32_t i = 0; i < count && reader.err == GB_OK; i++) {
        read_offer_entry(&reader, &entry);
    }
    return gb_reader_finish(&reader);
}

bool gb_offer_next(gb_list_cursor *entries, gb_offer_entry *entry)
{
    if (entries->left == 0) {
        return false;
    }
    gb_reader reader;
    gb_cursor_read(entries, &reader);
    read_offer_entry(&reader, entry);
    gb_cursor_advance(entries, &reader);
    return true;
}

gb_err gb_offer_ack_encode(gb_out *out, gb_slice bits)
{
    gb_writer writer;
    gb_err err = gb_out_frame_open(out, bits.len, &writer);
    if (err == GB_OK) {
        gb_writer_bytes(&writer, bits);
        gb_out_frame_close(out, &writer, bits.len, GB_FRAME_OFFER_ACK, 0);
    }
    return err;
}
