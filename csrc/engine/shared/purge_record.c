/* SPDX-License-Identifier: Apache-2.0 */
/* purge_record.c: the bytes of a purge record, which are searched where they are.
 *
 *   u32 count of processes
 *   for each, by rising id: u64 process, u32 cover, u32 count of its numbers and those before it
 *   u32 numbers, rising within each process
 *
 * Up to the cover, every write is obsolete except for the listed numbers. Numbers above the cover
 * are pairs that bound more obsolete ranges; a single one at the end is the last known write.
 * Release 0.3 ignores the numbers above the cover. */
#include "engine/shared/purge.h"

#include "platform/bytes.h"

#define ROW_SIZE 16u

static const uint8_t *row_at(gb_slice bytes, uint32_t position)
{
    return bytes.base + 4 + (size_t)position * ROW_SIZE;
}

uint32_t gb_purge_record_count(gb_slice bytes)
{
    return gb_load_be32(bytes.base);
}

static gb_write_id cover_at(gb_slice bytes, uint32_t position)
{
    const uint8_t *row = row_at(bytes, position);
    return (gb_write_id){gb_load_be64(row), gb_load_be32(row + 8)};
}

/* Where the numbers of this process begin, which is where those of the one before it end. */
static uint32_t first_number(gb_slice bytes, uint32_t position)
{
    return position == 0 ? 0 : gb_load_be32(row_at(bytes, position - 1) + 12);
}

static uint32_t number_at(gb_slice bytes, uint32_t position)
{
    return gb_load_be32(row_at(bytes, gb_purge_record_count(bytes)) + (size_t)position * 4);
}

bool gb_purge_record_is_valid(gb_slice bytes)
{
    uint32_t count = bytes.len >= 4 ? gb_purge_record_count(bytes) : 0;
    uint64_t rows_end = 4 + (uint64_t)count * ROW_SIZE;
    if (bytes.len < rows_end || bytes.len != rows_end + (uint64_t)first_number(bytes, count) * 4) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        uint32_t end = first_number(bytes, i + 1);
        if (end < first_number(bytes, i) || end > first_number(bytes, count) ||
            (i > 0 && cover_at(bytes, i).process <= cover_at(bytes, i - 1).process)) {
            return false;
        }
        for (uint32_t at = first_number(bytes, i) + 1; at < end; at++) {
            if (number_at(bytes, at) <= number_at(bytes, at - 1)) {
                return false;
            }
        }
    }
    return true;
}

static uint64_t process_at(gb_slice bytes, uint32_t position)
{
    return cover_at(bytes, position).process;
}

static uint64_t wide_number_at(gb_slice bytes, uint32_t position)
{
    return number_at(bytes, position);
}

/* The first position in a rising range whose item is not less than `wanted`. */
static uint32_t search(gb_slice bytes, uint64_t (*item_at)(gb_slice, uint32_t), uint32_t from,
                       uint32_t to, uint64_t wanted)
{
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        bool is_less = item_at(bytes, middle) < wanted;
        from = is_less ? middle + 1 : from;
        to = is_less ? to : middle;
    }
    return from;
}

static bool find_row(gb_slice bytes, uint64_t process, uint32_t *row)
{
    *row = search(bytes, process_at, 0, gb_purge_record_count(bytes), process);
    return *row < gb_purge_record_count(bytes) && process_at(bytes, *row) == process;
}

gb_write_id gb_purge_record_last_at(gb_slice bytes, uint32_t position)
{
    gb_write_id last = cover_at(bytes, position);
    uint32_t end = first_number(bytes, position + 1);
    if (end > first_number(bytes, position) && number_at(bytes, end - 1) > last.number) {
        last.number = number_at(bytes, end - 1);
    }
    return last;
}

uint32_t gb_purge_record_last(gb_slice bytes, uint64_t process)
{
    uint32_t row;
    return find_row(bytes, process, &row) ? gb_purge_record_last_at(bytes, row).number : 0;
}

bool gb_purge_record_names(gb_slice bytes, gb_write_id id)
{
    uint32_t row;
    if (!find_row(bytes, id.process, &row)) {
        return false;
    }
    uint64_t cover = cover_at(bytes, row).number;
    uint32_t first = first_number(bytes, row);
    uint32_t end = first_number(bytes, row + 1);
    uint32_t at = search(bytes, wide_number_at, first, end, id.number);
    if (id.number <= cover) {
        return at == end || number_at(bytes, at) != id.number;
    }
    return at < end && (at - search(bytes, wide_number_at, first, end, cover + 1)) % 2 == 1;
}

void gb_purge_record_collect(gb_slice bytes, gb_buf *set)
{
    for (uint32_t row = 0; row < gb_purge_record_count(bytes); row++) {
        const gb_write_id cover = cover_at(bytes, row);
        uint32_t at = first_number(bytes, row);
        uint32_t end = first_number(bytes, row + 1);
        uint32_t after = 0;
        for (; at < end && number_at(bytes, at) <= cover.number; at++) {
            if (number_at(bytes, at) - after > 1) {
                gb_id_set_add_range(set,
                                    (gb_id_range){cover.process, after, number_at(bytes, at) - 1});
            }
            after = number_at(bytes, at);
        }
        gb_id_set_add_range(set, (gb_id_range){cover.process, after, cover.number});
        for (; at < end; at += 2) {
            uint32_t last = number_at(bytes, at + 1 < end ? at + 1 : at);
            gb_id_set_add_range(set, (gb_id_range){cover.process, number_at(bytes, at), last});
        }
    }
}

/* ---- Encoding -------------------------------------------------------------------------------- */

typedef struct purge_encoder {
    gb_buf numbers;
    const gb_buf *obsolete;
    size_t obsolete_at;
    size_t pair_room; /* ranges beyond it are left out, which only keeps more */
} purge_encoder;

static void list_in_use(gb_buf *numbers, uint32_t after, uint32_t last)
{
    for (uint32_t number = after; number < last && numbers->err == GB_OK; number++) {
        gb_buf_append_be32(numbers, number + 1);
    }
}

static void encode_numbers(purge_encoder *c, gb_write_id cover, uint32_t last)
{
    const gb_id_range *ranges = gb_id_set_ranges(c->obsolete);
    uint32_t done = 0;
    for (; c->obsolete_at < gb_id_set_count(c->obsolete) &&
           ranges[c->obsolete_at].process == cover.process;
         c->obsolete_at++) {
        const gb_id_range range = ranges[c->obsolete_at];
        if (range.last <= cover.number) {
            list_in_use(&c->numbers, done, range.after);
            done = range.last;
        } else if (range.after < range.last && c->pair_room > 0) {
            list_in_use(&c->numbers, done, cover.number);
            gb_buf_append_be32(&c->numbers, range.after);
            gb_buf_append_be32(&c->numbers, range.last);
            c->pair_room--;
            done = range.last;
        }
    }
    list_in_use(&c->numbers, done, cover.number);
    if (last > done && last > cover.number) {
        gb_buf_append_be32(&c->numbers, last);
    }
}

/* Where the ranges of the next process begin. */
static size_t process_end(const gb_buf *set, size_t first)
{
    const gb_id_range *ranges = gb_id_set_ranges(set);
    size_t end = first + 1;
    while (end < gb_id_set_count(set) && ranges[end].process == ranges[first].process) {
        end++;
    }
    return end;
}

void gb_purge_record_encode(gb_buf *out, const gb_buf *obsolete, const gb_buf *known,
                            uint32_t in_use_count)
{
    const gb_id_range *ranges = gb_id_set_ranges(known);
    size_t row_count = 0;
    for (size_t at = 0; at < gb_id_set_count(known); at = process_end(known, at)) {
        row_count++;
    }
    size_t needed = 4 + row_count * (ROW_SIZE + 4) + (size_t)in_use_count * 4;
    purge_encoder c = {.obsolete = obsolete,
                       .pair_room = needed < out->limit ? (out->limit - needed) / 8 : 0};
    gb_buf_init(&c.numbers, out->allocator, out->limit);
    gb_buf_append_be32(out, 0);
    for (size_t at = 0, end; at < gb_id_set_count(known); at = end) {
        end = process_end(known, at);
        /* The cover ends before the first write that this node knows nothing of. */
        const gb_write_id cover = {ranges[at].process, ranges[at].after == 0 ? ranges[at].last : 0};
        size_t size = c.numbers.len;
        encode_numbers(&c, cover, ranges[end - 1].last);
        if (row_count > GB_PURGE_PROCESSES_MAX && c.numbers.err == GB_OK &&
            (c.numbers.len == size || gb_load_be32(c.numbers.base + size) > cover.number)) {
            gb_buf_truncate(&c.numbers, size);
            row_count--;
            continue;
        }
        gb_buf_append_be64(out, cover.process);
        gb_buf_append_be32(out, cover.number);
        gb_buf_append_be32(out, (uint32_t)(c.numbers.len / 4));
    }
    gb_buf_append_slice(out, gb_buf_slice(&c.numbers));
    out->err = out->err != GB_OK ? out->err : c.numbers.err;
    if (out->err == GB_OK) {
        gb_store_be32(out->base, (uint32_t)row_count);
    }
    gb_buf_deinit(&c.numbers);
}
