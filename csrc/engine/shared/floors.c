/* SPDX-License-Identifier: Apache-2.0 */
/* floors.c: see floors.h. Keys with the same hash share the greater floor. */
#include "engine/shared/floors.h"

#include "engine/shared/radix_sort.h"
#include "engine/shared/value_form.h"
#include "platform/assert.h"

#include <stdlib.h>

/* Room for a purge of the largest table. */
#define FLOORS_SIZE_MAX (32 * GB_MIB)

typedef struct key_floor {
    uint64_t stamp;
    uint32_t hash;
} key_floor;

static key_floor *floor_items(const gb_floors *floors)
{
    return (key_floor *)(void *)floors->keys.base;
}

static size_t floor_count(const gb_floors *floors)
{
    return floors->keys.len / sizeof(key_floor);
}

static uint32_t floor_hash(gb_slice group, gb_slice key)
{
    uint64_t of_group = gb_hash_mix(gb_fnv1a(GB_FNV1A_BASIS, group));
    return (uint32_t)gb_hash_mix(of_group + gb_fnv1a(GB_FNV1A_BASIS, key));
}

void gb_floors_init(gb_floors *floors, const gb_allocator *allocator)
{
    floors->common = 0;
    gb_buf_init(&floors->keys, allocator, FLOORS_SIZE_MAX);
}

void gb_floors_deinit(gb_floors *floors)
{
    gb_buf_deinit(&floors->keys);
}

void gb_floors_add(gb_floors *floors, gb_slice group, gb_slice key, uint64_t stamp)
{
    const key_floor item = {.stamp = stamp, .hash = floor_hash(group, key)};
    gb_buf_append(&floors->keys, &item, sizeof item);
}

void gb_floors_add_all(gb_floors *floors, const gb_floors *other)
{
    floors->common = gb_later_stamp(floors->common, other->common);
    gb_buf_append_slice(&floors->keys, gb_buf_slice(&other->keys));
    if (other->keys.err != GB_OK) {
        floors->keys.err = other->keys.err;
    }
}

static int compare_floor_hashes(const void *a, const void *b)
{
    uint32_t x = ((const key_floor *)a)->hash;
    uint32_t y = ((const key_floor *)b)->hash;
    return (x > y) - (x < y);
}

static int compare_floor_stamps(const void *a, const void *b)
{
    uint64_t x = ((const key_floor *)a)->stamp;
    uint64_t y = ((const key_floor *)b)->stamp;
    return (x > y) - (x < y);
}

static uint64_t hash_of_floor(const void *item)
{
    return ((const key_floor *)item)->hash;
}

static uint64_t stamp_of_floor(const void *item)
{
    return ((const key_floor *)item)->stamp;
}

/* Sorts by hash, and keeps only the items that raise a floor. */
static void compact_floors(gb_floors *floors)
{
    key_floor *items = floor_items(floors);
    size_t kept = 0;
    if (!gb_radix_sort(floors->keys.allocator, items, floor_count(floors), sizeof *items,
                       hash_of_floor)) {
        qsort(items, floor_count(floors), sizeof *items, compare_floor_hashes);
    }
    for (size_t i = 0; i < floor_count(floors); i++) {
        if (kept > 0 && items[kept - 1].hash == items[i].hash) {
            items[kept - 1].stamp = gb_later_stamp(items[kept - 1].stamp, items[i].stamp);
        } else if (items[i].stamp > floors->common) {
            items[kept++] = items[i];
        }
    }
    gb_buf_truncate(&floors->keys, kept * sizeof *items);
}

void gb_floors_normalize(gb_floors *floors)
{
    if (floor_count(floors) == 0) {
        return;
    }
    compact_floors(floors);
    size_t count = floor_count(floors);
    if (count > GB_FLOORS_MAX) {
        if (!gb_radix_sort(floors->keys.allocator, floor_items(floors), count, sizeof(key_floor),
                           stamp_of_floor)) {
            qsort(floor_items(floors), count, sizeof(key_floor), compare_floor_stamps);
        }
        floors->common = floor_items(floors)[count - GB_FLOORS_MAX - 1].stamp;
        compact_floors(floors);
    }
    GB_ASSERT(floor_count(floors) <= GB_FLOORS_MAX);
}

uint64_t gb_floors_get(const gb_floors *floors, gb_slice group, gb_slice key)
{
    if (floor_count(floors) == 0) {
        return floors->common;
    }
    const key_floor wanted = {.hash = floor_hash(group, key)};
    const key_floor *found = bsearch(&wanted, floor_items(floors), floor_count(floors),
                                     sizeof wanted, compare_floor_hashes);
    return found != NULL ? found->stamp : floors->common;
}

gb_err gb_floors_merge(gb_floors *floors, const gb_floors *other)
{
    gb_floors merged;
    gb_floors_init(&merged, floors->keys.allocator);
    gb_floors_add_all(&merged, floors);
    gb_floors_add_all(&merged, other);
    if (merged.keys.err != GB_OK) {
        gb_floors_deinit(&merged);
        return GB_ENOMEM;
    }
    gb_floors_normalize(&merged);
    gb_floors_deinit(floors);
    *floors = merged;
    return GB_OK;
}

void gb_floors_encode(const gb_floors *floors, gb_buf *out)
{
    const key_floor *items = floor_items(floors);
    uint64_t greatest = floors->common;
    for (size_t i = 0; i < floor_count(floors); i++) {
        greatest = gb_later_stamp(greatest, items[i].stamp);
    }
    gb_buf_append_varint(out, floors->common);
    gb_buf_append_varint(out, greatest);
    gb_buf_append_varint(out, floor_count(floors));
    for (size_t i = 0; i < floor_count(floors); i++) {
        gb_buf_append_be32(out, items[i].hash);
        gb_buf_append_varint(out, greatest - items[i].stamp);
    }
}

bool gb_floors_read(gb_reader *reader, gb_floors *out)
{
    uint64_t common = gb_reader_varint(reader);
    uint64_t greatest = gb_reader_varint(reader);
    uint64_t count = gb_reader_varint(reader);
    if (common > greatest || greatest > GB_STAMP_MAX || count > GB_FLOORS_MAX) {
        return false;
    }
    uint32_t before = 0;
    for (uint64_t i = 0; i < count; i++) {
        uint32_t hash = gb_reader_be32(reader);
        uint64_t distance = gb_reader_varint(reader);
        if ((i > 0 && hash <= before) || distance >= greatest - common) {
            return false;
        }
        if (out != NULL) {
            const key_floor item = {.stamp = greatest - distance, .hash = hash};
            gb_buf_append(&out->keys, &item, sizeof item);
        }
        before = hash;
    }
    if (out != NULL) {
        out->common = common;
    }
    return reader->err == GB_OK;
}
