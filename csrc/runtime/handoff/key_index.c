/* SPDX-License-Identifier: Apache-2.0 */
/* key_index.c: see key_index.h. */
#include "runtime/handoff/key_index.h"

#include "platform/alloc.h"
#include "platform/assert.h"

#include <pthread.h>
#include <stdlib.h>

/* Records that a reader finds each time that it holds the mutex. */
#define KEY_BATCH_COUNT 64u
#define KEY_CACHE_LINE_SIZE 64u
/* The log is limited to a quarter of the key count, because applying more changes costs as much as
 * sorting again. The maximum lets the loop free the log in a few milliseconds. */
#define KEY_LOG_COUNT_MIN 256u
#define KEY_LOG_COUNT_MAX 65536u

typedef struct key_change {
    struct key_change *next;
    uint16_t key_size;
    uint8_t group_size;
    bool is_present;
    uint8_t bytes[]; /* the group, then the key */
} key_change;

typedef struct key_index {
    gb_table_observer observer;
    const gb_allocator *allocator;
    gb_record *(*record_of)(void *item);
    _Atomic(key_change *) log;     /* the newest first */
    _Atomic uint32_t change_count; /* in `log` and `taken` */

    pthread_mutex_t mutex; /* guards the rest */
    key_change *taken;     /* from the log and not applied yet, the oldest first */
    gb_key_set names;
    bool is_built;
} key_index;

static bool key_range_selects(const gb_key_range *range, gb_key_name name)
{
    return (range->group.len == 0 || gb_slice_equal(name.group, range->group)) &&
           name.key.len >= range->prefix.len &&
           gb_slice_equal(gb_slice_make(name.key.base, range->prefix.len), range->prefix);
}

bool gb_key_range_has(const gb_key_range *range, gb_key_name name)
{
    return key_range_selects(range, name) &&
           (range->after.group.len == 0 || gb_key_name_compare(name, range->after) > 0);
}

/* ---- The owner's side ------------------------------------------------------------------------ */

static bool key_index_note(gb_table_observer *observer, void *item, bool is_present,
                           uint32_t item_count)
{
    key_index *index = (key_index *)observer;
    uint32_t count = atomic_fetch_add_explicit(&index->change_count, 1, memory_order_relaxed);
    if (count >= KEY_LOG_COUNT_MAX || count >= KEY_LOG_COUNT_MIN + item_count / 4) {
        return false;
    }
    const gb_key_name name = gb_key_name_of(index->record_of(item));
    key_change *change = gb_alloc(index->allocator, sizeof *change + name.group.len + name.key.len);
    if (change == NULL) {
        return false;
    }
    change->key_size = (uint16_t)name.key.len;
    change->group_size = (uint8_t)name.group.len;
    change->is_present = is_present;
    memcpy(change->bytes, name.group.base, name.group.len);
    memcpy(change->bytes + name.group.len, name.key.base, name.key.len);
    key_change *newest = atomic_load(&index->log);
    do {
        change->next = newest;
    } while (!atomic_compare_exchange_weak(&index->log, &newest, change));
    return true;
}

static void key_changes_free(const gb_allocator *allocator, key_change *change)
{
    for (key_change *next; change != NULL; change = next) {
        next = change->next;
        gb_free(allocator, change);
    }
}

static void key_index_close(const gb_allocator *allocator, void *object)
{
    key_index *index = object;
    key_changes_free(allocator, atomic_load(&index->log));
    key_changes_free(allocator, index->taken);
    gb_key_set_clear(&index->names);
    (void)pthread_mutex_destroy(&index->mutex);
    gb_free(allocator, index);
}

/* ---- Building and updating ------------------------------------------------------------------- */

static key_index *key_index_open(const gb_key_source *source)
{
    key_index *index = gb_alloc_zeroed(source->allocator, sizeof *index);
    if (index == NULL || pthread_mutex_init(&index->mutex, NULL) != 0) {
        gb_free(source->allocator, index);
        return NULL;
    }
    index->observer =
        (gb_table_observer){key_index_note, key_index_close, gb_map_table_retire(source->map)};
    index->allocator = source->allocator;
    index->record_of = source->record_of;
    index->names.allocator = source->allocator;
    return index;
}

static int key_records_compare(const void *a, const void *b)
{
    return gb_key_name_compare(gb_key_name_of(*(gb_record *const *)a),
                               gb_key_name_of(*(gb_record *const *)b));
}

void gb_key_index_sort(gb_record **records, size_t count)
{
    if (count > 1) {
        qsort(records, count, sizeof(gb_record *), key_records_compare);
    }
}

/* Sorts the records of a range into `records`, which has room for one from each slot. */
static size_t key_records_collect(const gb_key_source *source, gb_table_walk walk,
                                  const gb_key_range *range, gb_record **records)
{
    size_t count = 0;
    for (void *item; (item = gb_table_walk_next(&walk)) != NULL;) {
        gb_record *record = source->record_of(item);
        if (gb_key_range_has(range, gb_key_name_of(record))) {
            records[count++] = record;
        }
    }
    gb_key_index_sort(records, count);
    /* A key that goes and comes again during the walk can be seen twice. */
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || key_records_compare(&records[kept - 1], &records[i]) != 0) {
            records[kept++] = records[i];
        }
    }
    return kept;
}

/* The log began before this walk, so it corrects whatever changes during it. */
static gb_err key_index_build(key_index *index, const gb_key_source *source, gb_table_slots *slots)
{
    gb_record **records =
        gb_alloc_array(index->allocator, (size_t)slots->mask + 1, sizeof(gb_record *));
    if (records == NULL) {
        return GB_ENOMEM;
    }
    const gb_key_range all = {0};
    size_t count = key_records_collect(source, (gb_table_walk){.slots = slots}, &all, records);
    gb_err err = gb_key_set_fill(&index->names, records, count);
    gb_free(index->allocator, records);
    index->is_built = err == GB_OK;
    return err;
}

static gb_err key_index_apply_taken(key_index *index)
{
    for (key_change *change; (change = index->taken) != NULL;) {
        const gb_key_name name = {
            gb_slice_make(change->bytes, change->group_size),
            gb_slice_make(change->bytes + change->group_size, change->key_size)};
        gb_err err = gb_key_set_put(&index->names, name, change->is_present);
        if (err != GB_OK) {
            return err;
        }
        index->taken = change->next;
        gb_free(index->allocator, change);
        atomic_fetch_sub_explicit(&index->change_count, 1, memory_order_relaxed);
    }
    return GB_OK;
}

/* After an error, the next reader continues the work. */
static gb_err key_index_update(key_index *index, const gb_key_source *source, gb_table_slots *slots)
{
    gb_err err =
        index->is_built ? key_index_apply_taken(index) : key_index_build(index, source, slots);
    if (err != GB_OK) {
        return err;
    }
    GB_ASSERT(index->taken == NULL);
    for (key_change *change = atomic_exchange(&index->log, NULL), *older; change != NULL;
         change = older) {
        older = change->next;
        change->next = index->taken;
        index->taken = change;
    }
    return key_index_apply_taken(index);
}

/* ---- Reading --------------------------------------------------------------------------------- */

static gb_record *key_record_find(const gb_key_source *source, gb_key_name name)
{
    gb_table_probe probe =
        gb_table_probe_start(source->table, gb_map_key_hash(source->map, name.group, name.key));
    for (void *item; (item = gb_table_probe_next(&probe)) != NULL;) {
        gb_record *record = source->record_of(item);
        if (gb_record_has_key(record, name.group, name.key)) {
            return record;
        }
    }
    return NULL;
}

/* Moves to the first name of the range, or to the next one. Returns false at its end. */
static bool key_range_step(const key_index *index, const gb_key_range *range, bool is_first,
                           gb_key_cursor *cursor)
{
    gb_key_name from = {range->group, range->prefix};
    from = is_first && gb_key_name_compare(from, range->after) < 0 ? range->after : from;
    bool has_name =
        is_first ? gb_key_set_seek(&index->names, from, cursor) : gb_key_set_next(cursor);
    if (has_name && is_first && gb_key_name_compare(cursor->name, range->after) == 0) {
        has_name = gb_key_set_next(cursor);
    }
    while (has_name && !key_range_selects(range, cursor->name)) {
        has_name = range->group.len == 0 && gb_key_set_next(cursor);
    }
    return has_name;
}

/* Neighbours in the order are far apart in memory. This lets the cache misses of a batch overlap.
 */
static void key_index_prefetch(const key_index *index, const gb_key_source *source,
                               const gb_key_range *range)
{
    gb_table_probe probes[KEY_BATCH_COUNT];
    size_t count = 0;
    gb_key_cursor cursor;
    for (; count < KEY_BATCH_COUNT && key_range_step(index, range, count == 0, &cursor); count++) {
        uint32_t hash = gb_map_key_hash(source->map, cursor.name.group, cursor.name.key);
        probes[count] = gb_table_probe_start(source->table, hash);
        if (probes[count].slots != NULL) {
            GB_PREFETCH(&probes[count].slots->items[probes[count].index]);
        }
    }
    for (size_t i = 0; i < count; i++) {
        uintptr_t item = (uintptr_t)gb_table_probe_next(&probes[i]);
        GB_PREFETCH((const void *)item);
        GB_PREFETCH((const void *)(item + KEY_CACHE_LINE_SIZE));
    }
}

static size_t key_index_find_batch(const key_index *index, const gb_key_source *source,
                                   const gb_key_range *range, gb_record *batch[KEY_BATCH_COUNT])
{
    key_index_prefetch(index, source, range);
    size_t count = 0;
    gb_key_cursor cursor;
    for (bool is_first = true;
         count < KEY_BATCH_COUNT && key_range_step(index, range, is_first, &cursor);
         is_first = false) {
        batch[count] = key_record_find(source, cursor.name);
        count += batch[count] != NULL ? 1 : 0;
    }
    return count;
}

static bool key_records_visit(gb_record **records, size_t count, gb_key_visitor *visit, void *user)
{
    for (size_t i = 0; i < count; i++) {
        if (!visit(user, records[i])) {
            return false;
        }
    }
    return true;
}

static gb_err key_index_visit(key_index *index, const gb_key_source *source, gb_table_slots *slots,
                              gb_key_range range, gb_key_visitor *visit, void *user)
{
    (void)pthread_mutex_lock(&index->mutex);
    gb_err err = key_index_update(index, source, slots);
    (void)pthread_mutex_unlock(&index->mutex);
    while (err == GB_OK) {
        gb_record *batch[KEY_BATCH_COUNT];
        (void)pthread_mutex_lock(&index->mutex);
        size_t count = key_index_find_batch(index, source, &range, batch);
        (void)pthread_mutex_unlock(&index->mutex);
        if (!key_records_visit(batch, count, visit, user) || count < KEY_BATCH_COUNT) {
            break;
        }
        range.after = gb_key_name_of(batch[count - 1]);
    }
    return err;
}

gb_err gb_key_index_read_sorted(const gb_key_source *source, const gb_key_range *range,
                                gb_key_visitor *visit, void *user)
{
    gb_table_walk walk = gb_table_walk_start(source->table);
    if (!gb_table_is_large(walk.slots)) {
        gb_record *records[GB_TABLE_SMALL_CAPACITY_MAX];
        size_t count = key_records_collect(source, walk, range, records);
        (void)key_records_visit(records, count, visit, user);
        return GB_OK;
    }
    key_index *index = (key_index *)gb_table_observer_of(walk.slots);
    if (index != NULL) {
        return key_index_visit(index, source, walk.slots, *range, visit, user);
    }
    key_index *fresh = key_index_open(source);
    if (fresh == NULL) {
        return GB_ENOMEM;
    }
    /* If the owner has just replaced the slots, `fresh` serves only this read. */
    index = (key_index *)gb_table_observe(walk.slots, &fresh->observer);
    gb_err err =
        key_index_visit(index != NULL ? index : fresh, source, walk.slots, *range, visit, user);
    if (index != fresh) {
        key_index_close(source->allocator, fresh);
    }
    return err;
}

void gb_key_index_read(const gb_key_source *source, const gb_key_range *range,
                       gb_key_visitor *visit, void *user)
{
    gb_table_walk walk = gb_table_walk_start(source->table);
    if (range->group.len > 0 && gb_table_is_large(walk.slots) &&
        gb_key_index_read_sorted(source, range, visit, user) == GB_OK) {
        return;
    }
    for (void *item; (item = gb_table_walk_next(&walk)) != NULL;) {
        gb_record *record = source->record_of(item);
        if (gb_key_range_has(range, gb_key_name_of(record)) && !visit(user, record)) {
            return;
        }
    }
}
