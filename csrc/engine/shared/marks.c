/* SPDX-License-Identifier: Apache-2.0 */
/* marks.c: see marks.h. docs/WIRE.md has the format.
 *
 * The id of a mark with bits is a hash of its block and the number of bits that are set. Release
 * 0.3 therefore holds and stores it like one of its own marks. */
#include "engine/shared/marks.h"

#include "engine/shared/values.h"
#include "platform/bytes.h"

#define BLOCK_IDS 1024u
/* The process, and the first number of the block. */
#define MARK_HEADER_SIZE 12u
_Static_assert(MARK_HEADER_SIZE + BLOCK_IDS / 8 == GB_MARK_SIZE_MAX, "a block fits a mark");

static gb_write_id id_of_bits(gb_slice value)
{
    gb_write_id id = {gb_mark_process(gb_load_be64(value.base), gb_load_be32(value.base + 8)), 0};
    for (size_t at = MARK_HEADER_SIZE; at < value.len; at++) {
        id.number += (uint32_t)__builtin_popcount(value.base[at]);
    }
    return id;
}

bool gb_mark_is_valid(const gb_write *mark)
{
    gb_slice value = mark->value;
    if (value.len <= MARK_HEADER_SIZE || value.len > GB_MARK_SIZE_MAX) {
        return value.len == 0;
    }
    uint32_t first = gb_load_be32(value.base + 8);
    return first % BLOCK_IDS == 0 && (first > 0 || (value.base[MARK_HEADER_SIZE] & 1) == 0) &&
           value.base[value.len - 1] != 0 && gb_write_id_equal(mark->id, id_of_bits(value));
}

static bool has_bit(gb_slice value, uint32_t bit)
{
    size_t at = MARK_HEADER_SIZE + bit / 8;
    return at < value.len && (value.base[at] >> bit % 8 & 1) != 0;
}

bool gb_mark_next(const gb_write *mark, uint32_t *position, gb_write_id *id)
{
    gb_slice value = mark->value;
    if (value.len == 0) {
        *id = mark->id;
        return (*position)++ == 0;
    }
    while (*position < (value.len - MARK_HEADER_SIZE) * 8) {
        uint32_t bit = (*position)++;
        if (has_bit(value, bit)) {
            *id = (gb_write_id){gb_load_be64(value.base), gb_load_be32(value.base + 8) + bit};
            return true;
        }
    }
    return false;
}

gb_shared_entry *gb_marks_find(const gb_engine *e, uint64_t process)
{
    char key[GB_WRITE_OWN_KEY_SIZE];
    const gb_write mark = {.type = GB_WRITE_MARK, .id = {process, 1}};
    return gb_shared_find(&gb_values_of(e)->table, gb_slice_from_str(GB_GROUP_SHARED),
                          gb_write_own_key(&mark, key));
}

static gb_shared_entry *find_block(const gb_engine *e, gb_write_id id)
{
    return gb_marks_find(e, gb_mark_process(id.process, id.number - id.number % BLOCK_IDS));
}

gb_shared_entry *gb_marks_naming(const gb_engine *e, gb_write_id id)
{
    gb_shared_entry *entry = find_block(e, id);
    return entry != NULL &&
                   has_bit(gb_write_view(gb_shared_record(entry)).value, id.number % BLOCK_IDS)
               ? entry
               : NULL;
}

static gb_err put_mark(gb_engine *e, gb_write_id id, gb_slice value, gb_shared_entry *entry)
{
    if (entry != NULL && gb_shared_winner(entry).stamp >= id.number) {
        return GB_OK;
    }
    const gb_write mark = {.stamp = id.number,
                           .writer = gb_slice_from_str("-"),
                           .type = GB_WRITE_MARK,
                           .id = id,
                           .value = value};
    char key[GB_WRITE_OWN_KEY_SIZE];
    return gb_values_derive(e, gb_slice_from_str(GB_GROUP_SHARED), gb_write_own_key(&mark, key),
                            &mark, entry);
}

/* `bytes` is zero behind `size`. */
static gb_err put_union(gb_engine *e, uint8_t bytes[GB_MARK_SIZE_MAX], size_t size,
                        gb_shared_entry *entry)
{
    gb_slice held =
        entry != NULL ? gb_write_view(gb_shared_record(entry)).value : gb_slice_make(NULL, 0);
    for (size_t at = MARK_HEADER_SIZE; at < held.len; at++) {
        bytes[at] |= held.base[at];
    }
    gb_slice value = gb_slice_make(bytes, held.len > size ? held.len : size);
    return put_mark(e, id_of_bits(value), value, entry);
}

gb_err gb_marks_add(gb_engine *e, const gb_write *loser, const gb_write *winner)
{
    const gb_write_id replaced = loser->id;
    if (gb_purge_names(e, replaced)) {
        return GB_OK;
    }
    /* The purge of a winner that is at least as deep sets a bound that covers the loser too. */
    uint32_t depth = gb_process_depth(replaced.process);
    const gb_write_id bound = gb_depth_bound(depth, loser->stamp);
    if (depth > gb_process_depth(winner->id.process) && !gb_purge_names(e, bound)) {
        gb_err err = gb_marks_put_single(e, bound);
        if (err != GB_OK) {
            return err;
        }
    }
    uint32_t bit = replaced.number % BLOCK_IDS;
    uint8_t bytes[GB_MARK_SIZE_MAX] = {0};
    gb_store_be64(bytes, replaced.process);
    gb_store_be32(bytes + 8, replaced.number - bit);
    bytes[MARK_HEADER_SIZE + bit / 8] = (uint8_t)(1u << bit % 8);
    return put_union(e, bytes, MARK_HEADER_SIZE + bit / 8 + 1, find_block(e, replaced));
}

gb_err gb_marks_put_single(gb_engine *e, gb_write_id id)
{
    return put_mark(e, id, gb_slice_make(NULL, 0), gb_marks_find(e, id.process));
}

gb_err gb_marks_merge(gb_engine *e, const gb_write *mark, gb_shared_entry *entry)
{
    if (mark->value.len == 0) {
        return put_mark(e, mark->id, mark->value, entry);
    }
    uint8_t bytes[GB_MARK_SIZE_MAX] = {0};
    memcpy(bytes, mark->value.base, mark->value.len);
    return put_union(e, bytes, mark->value.len, entry);
}
