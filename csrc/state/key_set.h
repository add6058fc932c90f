/* SPDX-License-Identifier: Apache-2.0 */
/* key_set.h: a sorted set of key names, for one thread at a time.
 *
 * It is an array of small blocks. In a block, a name omits the bytes that it shares with the
 * previous one, so a typical name takes under ten bytes. */
#ifndef GB_STATE_KEY_SET_H
#define GB_STATE_KEY_SET_H

#include <goferbroke/limits.h>

#include "state/record.h"

typedef struct gb_key_name {
    gb_slice group;
    gb_slice key;
} gb_key_name;

static inline gb_key_name gb_key_name_of(const gb_record *record)
{
    return (gb_key_name){gb_record_group(record), gb_record_key(record)};
}

/* Orders by the group's bytes, then by the key's. */
static inline int gb_key_name_compare(gb_key_name a, gb_key_name b)
{
    int order = gb_slice_compare(a.group, b.group);
    return order != 0 ? order : gb_slice_compare(a.key, b.key);
}

typedef struct gb_key_block gb_key_block;

/* An empty set is all zero except for the allocator. */
typedef struct gb_key_set {
    const gb_allocator *allocator;
    gb_key_block **blocks; /* none is empty */
    size_t block_count;
    size_t block_capacity;
} gb_key_set;

/* Frees all memory, and leaves an empty set. */
void gb_key_set_clear(gb_key_set *set);
/* Fills an empty set with the names of `records`, which ascend strictly.
 * Errors (still empty): GB_ENOMEM. */
gb_err gb_key_set_fill(gb_key_set *set, gb_record *const *records, size_t count);
/* Adds or removes a name; either may be repeated. Errors (unchanged): GB_ENOMEM. */
gb_err gb_key_set_put(gb_key_set *set, gb_key_name name, bool is_present);

/* Valid until the set changes. */
typedef struct gb_key_cursor {
    const gb_key_set *set;
    size_t block_index;
    size_t offset;
    gb_key_name name; /* points into `bytes` */
    uint8_t bytes[GB_GROUP_SIZE_MAX + GB_KEY_SIZE_MAX];
} gb_key_cursor;

/* Moves to the first name that is not less than `from`. Both return false at the end. */
bool gb_key_set_seek(const gb_key_set *set, gb_key_name from, gb_key_cursor *cursor);
bool gb_key_set_next(gb_key_cursor *cursor);

#endif
