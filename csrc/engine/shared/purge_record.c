/* SPDX-License-Identifier: Apache-2.0 */
/* purge_record.c: the bytes of a purge record, which are searched where they are.
 *
 *   u32 count of processes
 *   for each, by rising id: u64 process, u32 cover, u32 numbers in use of it and those before it
 *   u32 numbers in use, rising within each process */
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

gb_write_id gb_purge_record_cover(gb_slice bytes, uint32_t position)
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
            (i > 0 && gb_purge_record_cover(bytes, i).process <=
                          gb_purge_record_cover(bytes, i - 1).process)) {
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
    return gb_purge_record_cover(bytes, position).process;
}

static uint64_t wide_number_at(gb_slice bytes, uint32_t position)
{
    return number_at(bytes, position);
}

/* The position of `wanted` in a rising range; UINT32_MAX if it is not there. */
static uint32_t search(gb_slice bytes, uint64_t (*item_at)(gb_slice, uint32_t), uint32_t from,
                       uint32_t to, uint64_t wanted)
{
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        uint64_t item = item_at(bytes, middle);
        if (item == wanted) {
            return middle;
        }
        from = item < wanted ? middle + 1 : from;
        to = item < wanted ? to : middle;
    }
    return UINT32_MAX;
}

bool gb_purge_record_makes_obsolete(gb_slice bytes, const gb_write *write)
{
    uint32_t at = search(bytes, process_at, 0, gb_purge_record_count(bytes), write->id.process);
    if (at == UINT32_MAX || write->id.number > gb_purge_record_cover(bytes, at).number) {
        return false;
    }
    /* A mark's id is that of another write, and the cover says as much as the mark. */
    return write->type == GB_WRITE_MARK ||
           search(bytes, wide_number_at, first_number(bytes, at), first_number(bytes, at + 1),
                  write->id.number) == UINT32_MAX;
}

void gb_purge_record_encode(gb_buf *out, const gb_write_id *covers, uint32_t cover_count,
                            const gb_write_id *in_use, uint32_t in_use_count)
{
    uint32_t excess =
        cover_count > GB_PURGE_PROCESSES_MAX ? cover_count - GB_PURGE_PROCESSES_MAX : 0;
    uint32_t count = 0;
    uint32_t end = 0;
    gb_buf_append_be32(out, 0);
    for (uint32_t i = 0; i < cover_count; i++) {
        uint32_t first = end;
        while (end < in_use_count && in_use[end].process == covers[i].process) {
            end++;
        }
        if (excess > 0 && end == first) {
            excess--;
            continue;
        }
        gb_buf_append_be64(out, covers[i].process);
        gb_buf_append_be32(out, covers[i].number);
        gb_buf_append_be32(out, end);
        count++;
    }
    for (uint32_t i = 0; i < in_use_count; i++) {
        gb_buf_append_be32(out, in_use[i].number);
    }
    if (out->err == GB_OK) {
        gb_store_be32(out->base, count);
    }
}
