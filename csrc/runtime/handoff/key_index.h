/* SPDX-License-Identifier: Apache-2.0 */
/* key_index.h: reads a range of a table's keys in order, at the cost of that range.
 *
 * The readers do the work. The first one sorts the names of a large table into an index, which
 * then observes the table. The owner only logs the keys that come and go, and the next reader
 * applies that log. The index has no values, so a new value for a key costs nothing.
 *
 * Readers share a mutex, which the owner never takes and no visitor runs under. If the log grows
 * long or memory runs out, the owner drops the index, and the next reader builds another. A small
 * table has no index: each read sorts what it finds. */
#ifndef GB_RUNTIME_HANDOFF_KEY_INDEX_H
#define GB_RUNTIME_HANDOFF_KEY_INDEX_H

#include "state/key_set.h"
#include "state/map.h"
#include "state/table.h"

/* All zero: every key. */
typedef struct gb_key_range {
    gb_slice group;    /* empty: all groups, and then a prefix saves no work */
    gb_slice prefix;   /* of the key */
    gb_key_name after; /* only greater names */
} gb_key_range;

bool gb_key_range_has(const gb_key_range *range, gb_key_name name);

typedef struct gb_key_source {
    const gb_allocator *allocator;
    const gb_map *map; /* hashes the keys, and retires memory */
    const gb_table *table;
    gb_record *(*record_of)(void *item);
} gb_key_source;

/* Returns false to stop. */
typedef bool gb_key_visitor(void *user, gb_record *record);

/* Any thread, inside a read section. Visits the records of a range in ascending order, including
 * tombstones and expired ones. A key that comes or goes meanwhile may or may not be seen.
 * Errors (none was visited): GB_ENOMEM. */
gb_err gb_key_index_read_sorted(const gb_key_source *source, const gb_key_range *range,
                                gb_key_visitor *visit, void *user);
/* The same in any order. It cannot fail, because without memory it walks the whole table. */
void gb_key_index_read(const gb_key_source *source, const gb_key_range *range,
                       gb_key_visitor *visit, void *user);

void gb_key_index_sort(gb_record **records, size_t count);

#endif
