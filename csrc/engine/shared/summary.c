/* SPDX-License-Identifier: Apache-2.0 */
/* summary.c: see summary.h. The numbers of each process are run-length encoded. */
#include "engine/shared/summary.h"

#include "platform/assert.h"
#include "platform/bytes.h"

/* The low bits of a run. The others are its length. */
typedef enum run_state { RUN_END, RUN_UNKNOWN, RUN_OBSOLETE, RUN_NEEDED } run_state;
#define RUN_STATE_BITS 2

void gb_summary_init(gb_summary *summary, gb_summary_kind kind, const gb_allocator *allocator)
{
    *summary = (gb_summary){.kind = kind};
    gb_id_set_init(&summary->obsolete, allocator);
    gb_id_set_init(&summary->needed, allocator);
    gb_floors_init(&summary->floors, allocator);
}

void gb_summary_deinit(gb_summary *summary)
{
    gb_buf_deinit(&summary->obsolete);
    gb_buf_deinit(&summary->needed);
    gb_floors_deinit(&summary->floors);
}

gb_err gb_summary_error(const gb_summary *summary)
{
    if (summary->floors.keys.err != GB_OK) {
        return summary->floors.keys.err;
    }
    return summary->obsolete.err != GB_OK ? summary->obsolete.err : summary->needed.err;
}

void gb_summary_normalize(gb_summary *summary)
{
    gb_id_set_normalize(&summary->obsolete);
    gb_id_set_normalize(&summary->needed);
    gb_id_set_subtract(&summary->needed, &summary->obsolete);
    gb_floors_normalize(&summary->floors);
}

static void append_run(gb_buf *out, run_state state, uint32_t length)
{
    if (length > 0) {
        gb_buf_append_varint(out, (uint64_t)length << RUN_STATE_BITS | state);
    }
}

/* NULL at the end of the set. */
static const gb_id_range *range_at(const gb_buf *set, size_t position)
{
    return position < gb_id_set_count(set) ? &gb_id_set_ranges(set)[position] : NULL;
}

static bool comes_first(const gb_id_range *a, const gb_id_range *b)
{
    if (a == NULL || b == NULL) {
        return a != NULL;
    }
    return a->process != b->process ? a->process < b->process : a->after < b->after;
}

void gb_summary_encode(const gb_summary *summary, gb_buf *out)
{
    gb_buf_append_u8(out, (uint8_t)summary->kind);
    gb_buf_append_varint(out, summary->purged_until);
    if (summary->kind == GB_SUMMARY_FULL) {
        gb_floors_encode(&summary->floors, out);
    }
    size_t obsolete_at = 0;
    size_t needed_at = 0;
    const gb_id_range *before = NULL;
    for (;;) {
        const gb_id_range *obsolete = range_at(&summary->obsolete, obsolete_at);
        const gb_id_range *needed = range_at(&summary->needed, needed_at);
        bool is_obsolete = comes_first(obsolete, needed);
        const gb_id_range *range = is_obsolete ? obsolete : needed;
        if (before != NULL && (range == NULL || range->process != before->process)) {
            gb_buf_append_u8(out, RUN_END);
            before = NULL;
        }
        if (range == NULL) {
            return;
        }
        if (before == NULL) {
            gb_buf_append_be64(out, range->process);
        }
        uint32_t done = before != NULL ? before->last : 0;
        GB_ASSERT(done <= range->after);
        append_run(out, RUN_UNKNOWN, range->after - done);
        append_run(out, is_obsolete ? RUN_OBSOLETE : RUN_NEEDED, range->last - range->after);
        obsolete_at += is_obsolete ? 1 : 0;
        needed_at += is_obsolete ? 0 : 1;
        before = range;
    }
}

/* With `sets` NULL, it only checks the runs. */
static bool read_runs(gb_reader *reader, uint64_t process, gb_summary *sets)
{
    uint32_t done = 0;
    for (uint64_t run; (run = gb_reader_varint(reader)) != RUN_END;) {
        run_state state = (run_state)(run % (1u << RUN_STATE_BITS));
        uint64_t length = run >> RUN_STATE_BITS;
        if (state == RUN_END || length == 0 || length > UINT32_MAX - done) {
            return false;
        }
        const gb_id_range range = {process, done, done + (uint32_t)length};
        if (sets != NULL && state != RUN_UNKNOWN) {
            gb_id_set_add_range(state == RUN_OBSOLETE ? &sets->obsolete : &sets->needed, range);
        }
        done = range.last;
    }
    return reader->err == GB_OK;
}

static bool read_summary(gb_slice bytes, gb_summary *head, gb_summary *sets)
{
    gb_reader reader;
    gb_reader_init(&reader, bytes);
    uint8_t kind = gb_reader_u8(&reader);
    head->kind = kind == GB_SUMMARY_FULL ? GB_SUMMARY_FULL : GB_SUMMARY_REPORT;
    head->purged_until = gb_reader_varint(&reader);
    if (reader.err != GB_OK || kind > GB_SUMMARY_FULL || head->purged_until > GB_STAMP_MAX) {
        return false;
    }
    if (kind == GB_SUMMARY_FULL && !gb_floors_read(&reader, sets != NULL ? &sets->floors : NULL)) {
        return false;
    }
    bool is_first = true;
    for (uint64_t before = 0; gb_reader_remaining(&reader) > 0; is_first = false) {
        uint64_t process = gb_reader_be64(&reader);
        if ((!is_first && process <= before) || !read_runs(&reader, process, sets)) {
            return false;
        }
        before = process;
    }
    return true;
}

gb_summary_kind gb_summary_kind_of(gb_slice bytes)
{
    GB_ASSERT(bytes.len > 0 && bytes.base[0] <= GB_SUMMARY_FULL);
    return (gb_summary_kind)bytes.base[0];
}

bool gb_summary_read_head(gb_slice bytes, gb_summary *out)
{
    return read_summary(bytes, out, NULL);
}

void gb_summary_decode(gb_slice bytes, gb_summary *out)
{
    bool is_valid = read_summary(bytes, out, out);
    GB_ASSERT(is_valid);
}
