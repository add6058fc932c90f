/* SPDX-License-Identifier: Apache-2.0 */
/* table.c: building, filling and rebuilding of the tables that readers probe. */
#include "state/table.h"

#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/hints.h"

#define CAPACITY_MIN 4u
#define CAPACITY_MAX (UINT32_C(1) << 30)

/* Items whose memory is fetched while others are looked at: more than a machine has requests out
 * to its memory, few enough for its first cache. */
#define BATCH_COUNT 32u

static void slots_release(const gb_allocator *allocator, void *slots)
{
    gb_free(allocator, slots);
}

static uintptr_t root_of(const gb_table *table)
{
    /* The owner is the only one who stores it. */
    return atomic_load_explicit(&table->root, memory_order_relaxed);
}

static gb_table_slots *slots_of(const gb_table *table)
{
    return gb_table_root_slots(root_of(table));
}

static void publish_item(gb_table *table, void *item)
{
    uintptr_t root = item == NULL ? 0 : (uintptr_t)item + 1;
    GB_ASSERT(item == NULL || (root & 1) != 0);
    atomic_store_explicit(&table->root, root, memory_order_release);
}

/* 0, an observer, or GB_TABLE_MARKER in slots that were replaced without having one. */
static _Atomic(uintptr_t) *observer_word(gb_table_slots *slots)
{
    GB_ASSERT(gb_table_is_large(slots));
    return &slots->items[slots->mask + 1];
}

static gb_table_observer *observer_from(uintptr_t word)
{
    return word == GB_TABLE_MARKER ? NULL : (gb_table_observer *)word;
}

gb_table_observer *gb_table_observer_of(gb_table_slots *slots)
{
    return observer_from(atomic_load(observer_word(slots)));
}

gb_table_observer *gb_table_observe(gb_table_slots *slots, gb_table_observer *observer)
{
    uintptr_t word = 0;
    bool is_taken =
        atomic_compare_exchange_strong(observer_word(slots), &word, (uintptr_t)observer);
    return is_taken ? observer : observer_from(word);
}

/* Returns the observer, or 0, after which none can be added. */
static uintptr_t observer_seal(gb_table_slots *slots)
{
    uintptr_t word = 0;
    if (gb_table_is_large(slots)) {
        (void)atomic_compare_exchange_strong(observer_word(slots), &word, GB_TABLE_MARKER);
    }
    return word;
}

static void observer_retire(gb_table_observer *observer)
{
    observer->retire.retire(observer->retire.user, observer->release, observer);
}

/* Returns whether the observer stays. */
static GB_NOINLINE bool observer_tell(gb_table *table, uintptr_t word, void *item, bool is_present)
{
    gb_table_observer *observer = (gb_table_observer *)word;
    if (observer->note(observer, item, is_present, table->count)) {
        return true;
    }
    atomic_store(observer_word(slots_of(table)), 0);
    observer_retire(observer);
    return false;
}

/* Call it after a slot has changed. Adding 0 orders that change before a concurrent
 * gb_table_observe, which a load would not do. */
static void observer_tell_after(gb_table *table, gb_table_slots *slots, void *item, bool is_present)
{
    uintptr_t word = atomic_fetch_add(observer_word(slots), 0);
    if (word != 0) {
        (void)observer_tell(table, word, item, is_present);
    }
}

void gb_table_init(gb_table *table)
{
    atomic_init(&table->root, 0);
    table->count = 0;
    table->marker_count = 0;
}

void gb_table_deinit(gb_table *table, const gb_allocator *allocator)
{
    gb_table_observer *observer = observer_from(observer_seal(slots_of(table)));
    if (observer != NULL) {
        observer->release(allocator, observer);
    }
    gb_free(allocator, slots_of(table));
    gb_table_init(table);
}

static gb_table_slots *slots_open(const gb_allocator *allocator, uint32_t capacity)
{
    uint32_t word_count = capacity + (capacity > GB_TABLE_SMALL_CAPACITY_MAX ? 1 : 0);
    gb_table_slots *slots = gb_alloc(allocator, offsetof(gb_table_slots, items) +
                                                    (size_t)word_count * sizeof(slots->items[0]));
    if (slots == NULL) {
        return NULL;
    }
    slots->mask = capacity - 1;
    for (uint32_t i = 0; i < word_count; i++) {
        atomic_init(&slots->items[i], 0);
    }
    return slots;
}

static uintptr_t pack(void *item, uint32_t hash)
{
    uintptr_t address = (uintptr_t)item;
    GB_ASSERT((address & ~GB_TABLE_ADDRESS_MASK) == 0 && (address & 1) == 0);
    return address | gb_table_tag(hash);
}

/* The first slot along the way that is free to take. */
static uint32_t slots_place(const gb_table_slots *slots, uint32_t hash)
{
    uint32_t index = hash & slots->mask;
    for (;;) {
        uintptr_t word = atomic_load_explicit(&slots->items[index], memory_order_relaxed);
        if (word == 0 || word == GB_TABLE_MARKER) {
            return index;
        }
        index = (index + 1) & slots->mask;
    }
}

static uint32_t slots_index_of(const gb_table_slots *slots, uint32_t hash, void *item)
{
    uintptr_t wanted = pack(item, hash);
    uint32_t index = hash & slots->mask;
    for (uint32_t left = slots->mask + 1; left > 0; left--) {
        if (atomic_load_explicit(&slots->items[index], memory_order_relaxed) == wanted) {
            return index;
        }
        index = (index + 1) & slots->mask;
    }
    GB_UNREACHABLE();
}

/* Put all items of `walk` into `fresh`, which has room for them. Each item and each place is
 * somewhere else in memory: they are fetched many at a time. */
static uint32_t move_items(gb_table_walk *walk, gb_table_slots *fresh, gb_table_hash_fn hash_of)
{
    void *items[BATCH_COUNT];
    uint32_t hashes[BATCH_COUNT];
    uint32_t moved = 0;
    for (uint32_t count = BATCH_COUNT; count == BATCH_COUNT; moved += count) {
        for (count = 0; count < BATCH_COUNT; count++) {
            items[count] = gb_table_walk_next(walk);
            if (items[count] == NULL) {
                break;
            }
            GB_PREFETCH((const char *)items[count] + 32);
        }
        for (uint32_t i = 0; i < count; i++) {
            hashes[i] = hash_of(items[i]);
            GB_PREFETCH(&fresh->items[hashes[i] & fresh->mask]);
        }
        for (uint32_t i = 0; i < count; i++) {
            atomic_store_explicit(&fresh->items[slots_place(fresh, hashes[i])],
                                  pack(items[i], hashes[i]), memory_order_relaxed);
        }
    }
    return moved;
}

static gb_err table_rebuild(gb_table *table, const gb_allocator *allocator, uint32_t capacity,
                            gb_table_hash_fn hash_of, gb_table_retire retire)
{
    gb_table_slots *fresh = slots_open(allocator, capacity);
    if (fresh == NULL) {
        return GB_ENOMEM;
    }
    gb_table_slots *old = slots_of(table);
    gb_table_walk walk = gb_table_walk_start(table);
    uint32_t moved = move_items(&walk, fresh, hash_of);
    GB_ASSERT(moved == table->count);
    table->marker_count = 0;
    uintptr_t observer = observer_seal(old);
    if (gb_table_is_large(fresh)) {
        atomic_store_explicit(observer_word(fresh), observer, memory_order_relaxed);
    }
    atomic_store_explicit(&table->root, (uintptr_t)fresh, memory_order_release);
    if (observer != 0 && !gb_table_is_large(fresh)) {
        observer_retire((gb_table_observer *)observer);
    }
    if (old != NULL) {
        retire.retire(retire.user, slots_release, old);
    }
    return GB_OK;
}

bool gb_table_has_room(const gb_table *table, uint32_t extra)
{
    const gb_table_slots *old = slots_of(table);
    uint64_t capacity = old == NULL ? 0 : (uint64_t)old->mask + 1;
    uint64_t count = (uint64_t)table->count + extra;
    bool is_single = old == NULL && count <= 1;
    return extra == 0 || is_single || (count + table->marker_count) * 4 <= capacity * 3;
}

gb_err gb_table_reserve(gb_table *table, const gb_allocator *allocator, uint32_t extra,
                        gb_table_hash_fn hash_of, gb_table_retire retire)
{
    if (gb_table_has_room(table, extra)) {
        return GB_OK;
    }
    uint64_t count = (uint64_t)table->count + extra;
    /* Not filled to the brim again: where markers made this necessary, the next rebuild must be
     * far enough away to pay for this one. */
    uint64_t wanted = CAPACITY_MIN;
    while (wanted * 5 < count * 8) {
        wanted *= 2;
    }
    if (wanted > CAPACITY_MAX) {
        return GB_ENOMEM;
    }
    return table_rebuild(table, allocator, (uint32_t)wanted, hash_of, retire);
}

void gb_table_shrink(gb_table *table, const gb_allocator *allocator, gb_table_hash_fn hash_of,
                     gb_table_retire retire)
{
    gb_table_slots *old = slots_of(table);
    if (old == NULL || old->mask < 4 * CAPACITY_MIN || table->count > (old->mask + 1) / 8) {
        return;
    }
    uint32_t wanted = CAPACITY_MIN;
    while (wanted < table->count * 2) {
        wanted *= 2;
    }
    (void)table_rebuild(table, allocator, wanted, hash_of, retire);
}

/* The observer comes first, so that a reader who has found the key also lists it. */
static GB_NOINLINE void insert_observed(gb_table *table, uint32_t hash, void *item, uint32_t index,
                                        uintptr_t observer)
{
    gb_table_slots *slots = slots_of(table);
    bool is_noted = observer_tell(table, observer, item, true);
    atomic_store_explicit(&slots->items[index], pack(item, hash), memory_order_release);
    if (!is_noted) {
        observer_tell_after(table, slots, item, true);
    }
}

void gb_table_insert(gb_table *table, uint32_t hash, void *item)
{
    gb_table_slots *slots = slots_of(table);
    if (slots == NULL) {
        GB_ASSERT(table->count == 0);
        table->count = 1;
        publish_item(table, item);
        return;
    }
    uint32_t index = slots_place(slots, hash);
    if (atomic_load_explicit(&slots->items[index], memory_order_relaxed) != 0) {
        table->marker_count--;
    }
    table->count++;
    /* An empty slot must remain, or a probe would not end early; reserve saw to it. */
    GB_ASSERT(table->count + table->marker_count <= slots->mask);
    if (!gb_table_is_large(slots)) {
        atomic_store_explicit(&slots->items[index], pack(item, hash), memory_order_release);
        return;
    }
    uintptr_t observer = atomic_load(observer_word(slots));
    if (observer != 0) {
        insert_observed(table, hash, item, index, observer);
        return;
    }
    atomic_store_explicit(&slots->items[index], pack(item, hash), memory_order_release);
    observer_tell_after(table, slots, item, true);
}

void gb_table_replace(gb_table *table, uint32_t hash, void *old, void *item)
{
    gb_table_slots *slots = slots_of(table);
    if (slots == NULL) {
        GB_ASSERT(gb_table_root_item(root_of(table)) == old);
        publish_item(table, item);
        return;
    }
    uint32_t index = slots_index_of(slots, hash, old);
    atomic_store_explicit(&slots->items[index], pack(item, hash), memory_order_release);
}

void gb_table_remove(gb_table *table, uint32_t hash, void *item)
{
    gb_table_slots *slots = slots_of(table);
    if (slots == NULL) {
        GB_ASSERT(gb_table_root_item(root_of(table)) == item);
        table->count = 0;
        publish_item(table, NULL);
        return;
    }
    uint32_t index = slots_index_of(slots, hash, item);
    uint32_t following = (index + 1) & slots->mask;
    table->count--;
    if (atomic_load_explicit(&slots->items[following], memory_order_relaxed) == 0) {
        /* Nobody probes past this slot: it may be empty again. */
        atomic_store_explicit(&slots->items[index], 0, memory_order_release);
    } else {
        table->marker_count++;
        atomic_store_explicit(&slots->items[index], GB_TABLE_MARKER, memory_order_release);
    }
    if (gb_table_is_large(slots)) {
        observer_tell_after(table, slots, item, false);
    }
}

void gb_table_swap(gb_table *table, gb_table *other)
{
    uintptr_t root = root_of(table);
    uint32_t count = table->count;
    uint32_t marker_count = table->marker_count;
    atomic_store_explicit(&table->root, root_of(other), memory_order_release);
    table->count = other->count;
    table->marker_count = other->marker_count;
    atomic_store_explicit(&other->root, root, memory_order_relaxed);
    other->count = count;
    other->marker_count = marker_count;
}
