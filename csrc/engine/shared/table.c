/* SPDX-License-Identifier: Apache-2.0 */
/* table.c: the winner of each key, in a sorted array. The order makes publishing repeatable. */
#include "engine/shared/table.h"

#include "platform/alloc.h"
#include "platform/planted.h"

void gb_shared_deinit(gb_shared_table *table)
{
    for (uint32_t i = 0; i < table->count; i++) {
        gb_record_release(table->allocator, table->entries[i].record);
    }
    gb_free(table->allocator, table->entries);
}

bool gb_shared_covers(const gb_shared_table *table, const gb_record *record)
{
    return !gb_record_is_tombstone(record) && gb_slice_equal(gb_record_group(record), table->group);
}

/* The position of the first entry whose key is not less. */
static uint32_t position_of(const gb_shared_table *table, gb_slice key)
{
    uint32_t from = 0;
    uint32_t to = table->count;
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        if (gb_slice_compare(gb_record_key(table->entries[middle].record), key) < 0) {
            from = middle + 1;
        } else {
            to = middle;
        }
    }
    return from;
}

gb_shared_entry *gb_shared_find(const gb_shared_table *table, gb_slice key)
{
    uint32_t at = position_of(table, key);
    bool is_found =
        at < table->count && gb_slice_equal(gb_record_key(table->entries[at].record), key);
    return is_found ? &table->entries[at] : NULL;
}

static gb_err add_entry(gb_shared_table *table, gb_slice key, gb_shared_entry **out)
{
    if (table->count == table->count_max) {
        return GB_EKEYS;
    }
    if (table->count == table->capacity) {
        uint32_t capacity = table->capacity == 0 ? 2 : 2 * table->capacity;
        gb_shared_entry *entries =
            gb_realloc_array(table->allocator, table->entries, capacity, sizeof *entries);
        if (entries == NULL) {
            return GB_ENOMEM;
        }
        table->entries = entries;
        table->capacity = capacity;
    }
    uint32_t at = position_of(table, key);
    gb_shared_entry *entry = &table->entries[at];
    memmove(entry + 1, entry, (table->count - at) * sizeof *entry);
    table->count++;
    *entry = (gb_shared_entry){.record = NULL};
    *out = entry;
    return GB_OK;
}

gb_err gb_shared_merge(gb_shared_table *table, const gb_record *record, const gb_stamped *value)
{
    gb_shared_entry *entry = gb_shared_find(table, gb_record_key(record));
    gb_err err = GB_OK;
    if (entry == NULL) {
        err = add_entry(table, gb_record_key(record), &entry);
    } else {
        int order = gb_stamped_compare(value, &entry->winner);
        bool wins = order > 0 || (GB_PLANTED(GB_PLANTED_STAMP_IGNORED) && order != 0);
        err = wins ? GB_OK : GB_EDUPLICATE;
    }
    if (err != GB_OK) {
        return err;
    }
    gb_record_release(table->allocator, entry->record);
    /* Only the reference count of a record is ever written. */
    entry->record = gb_record_ref((gb_record *)(uintptr_t)record);
    entry->winner = *value;
    entry->short_since = GB_NO_TIME;
    entry->fresh_until = 0;
    table->stamp_seen = value->stamp > table->stamp_seen ? value->stamp : table->stamp_seen;
    return GB_OK;
}

void gb_shared_remove(gb_shared_table *table, gb_shared_entry *entry)
{
    gb_record_release(table->allocator, entry->record);
    table->count--;
    memmove(entry, entry + 1, (size_t)(table->entries + table->count - entry) * sizeof *entry);
}
