/* SPDX-License-Identifier: Apache-2.0 */
/* table.h: an open-addressing table of pointers that other threads may probe while it changes.
 *
 * One thread, the owner, changes it. Readers load the slots once (acquire) and probe them; they
 * write nothing. A slot goes from empty to an item, from item to item of the same key, from item to
 * the marker of a removed one, and from marker to an item of a key that was not there: a key that
 * is in the table all the time is never missed. When the slots fill up they are rebuilt elsewhere
 * and published as a whole; the old ones go to the host's reclaim. A table of one item that never
 * had more has no slots: the item stands in their place.
 *
 * The bits that no address uses carry a part of the item's hash: who looks for another key passes
 * it without touching it. */
#ifndef GB_STATE_TABLE_H
#define GB_STATE_TABLE_H

#include <goferbroke/alloc.h>
#include <goferbroke/err.h>

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "platform/hints.h"

typedef uint32_t (*gb_table_hash_fn)(const void *item);
/* Called with slots that readers may still be probing: to be freed when none can. */
typedef struct gb_table_retire {
    void (*retire)(void *user, void (*release)(const gb_allocator *, void *), void *object);
    void *user;
} gb_table_retire;

typedef struct gb_table_slots {
    uint32_t mask;              /* capacity - 1, the capacity a power of two */
    _Atomic(uintptr_t) items[]; /* 0: empty. In a large table, its observer follows them */
} gb_table_slots;

/* Linux and Darwin hand out addresses below 2^48 on these machines, unless they are asked for
 * others; Swift's runtime builds on it too. Elsewhere items go without that part of the hash. */
#if defined(__x86_64__) || defined(__aarch64__)
#define GB_TABLE_ADDRESS_BITS 48
#define GB_TABLE_ADDRESS_MASK (((uintptr_t)1 << GB_TABLE_ADDRESS_BITS) - 1)
static inline uintptr_t gb_table_tag(uint32_t hash)
{
    return (uintptr_t)(hash >> 16) << GB_TABLE_ADDRESS_BITS;
}
#else
#define GB_TABLE_ADDRESS_MASK UINTPTR_MAX
static inline uintptr_t gb_table_tag(uint32_t hash)
{
    (void)hash;
    return 0;
}
#endif
static inline void *gb_table_unpack(uintptr_t word)
{
    return (void *)(word & GB_TABLE_ADDRESS_MASK);
}

/* Items must be aligned to two bytes at least: the lowest bit tells them from slots. */
typedef struct gb_table {
    _Atomic(uintptr_t) root; /* 0: empty; odd: the only item, plus 1; else gb_table_slots */
    uint32_t count;          /* items; the owner's, as the next */
    uint32_t marker_count;
} gb_table;

/* What a removed item leaves behind: an odd number, which no item has. */
#define GB_TABLE_MARKER ((uintptr_t)1)

void gb_table_init(gb_table *table);
/* Free the slots and the observer at once; the items are not touched. */
void gb_table_deinit(gb_table *table, const gb_allocator *allocator);

/* Would gb_table_reserve have nothing to do? */
bool gb_table_has_room(const gb_table *table, uint32_t extra);
/* Make room for `extra` more items, so that as many gb_table_insert cannot fail. May publish new
 * slots and retire the old ones.
 * Errors: GB_ENOMEM: unchanged. */
gb_err gb_table_reserve(gb_table *table, const gb_allocator *allocator, uint32_t extra,
                        gb_table_hash_fn hash_of, gb_table_retire retire);
/* Give memory back where few items are left in many slots. Without memory it stays as it is. */
void gb_table_shrink(gb_table *table, const gb_allocator *allocator, gb_table_hash_fn hash_of,
                     gb_table_retire retire);

/* Owner of both, of which readers know `table` alone: exchange what they hold. */
void gb_table_swap(gb_table *table, gb_table *other);

/* What a root means; at most one of the two is not NULL. */
static inline gb_table_slots *gb_table_root_slots(uintptr_t root)
{
    return (root & 1) == 0 ? (gb_table_slots *)root : NULL;
}
static inline void *gb_table_root_item(uintptr_t root)
{
    return (root & 1) != 0 ? (void *)(root - 1) : NULL;
}

/* A walk along the slots where an item of this hash may be. */
typedef struct gb_table_probe {
    gb_table_slots *slots;
    void *item;     /* the only one, without slots */
    uintptr_t tag;  /* of the hash */
    uint32_t index; /* next to look at */
    uint32_t left;
} gb_table_probe;

/* Any thread. */
static inline gb_table_probe gb_table_probe_start(const gb_table *table, uint32_t hash)
{
    uintptr_t root = atomic_load_explicit(&table->root, memory_order_acquire);
    gb_table_slots *slots = gb_table_root_slots(root);
    if (slots == NULL) {
        return (gb_table_probe){.item = gb_table_root_item(root)};
    }
    return (gb_table_probe){.slots = slots,
                            .tag = gb_table_tag(hash),
                            .index = hash & slots->mask,
                            .left = slots->mask + 1};
}

/* Any thread. The next item along the way that may have the hash, NULL at its end. */
static inline void *gb_table_probe_next(gb_table_probe *probe)
{
    while (probe->left > 0) {
        uintptr_t word =
            atomic_load_explicit(&probe->slots->items[probe->index], memory_order_acquire);
        if (word == 0) {
            return NULL;
        }
        probe->index = (probe->index + 1) & probe->slots->mask;
        probe->left--;
        if (word != GB_TABLE_MARKER && (word & ~GB_TABLE_ADDRESS_MASK) == probe->tag) {
            return gb_table_unpack(word);
        }
    }
    void *item = probe->item;
    probe->item = NULL;
    return item;
}

/* Any thread. A walk over all items as they are now; those that come or go meanwhile may or may not
 * be seen. */
typedef struct gb_table_walk {
    gb_table_slots *slots;
    void *item;
    uint32_t index;
} gb_table_walk;

static inline gb_table_walk gb_table_walk_start(const gb_table *table)
{
    uintptr_t root = atomic_load_explicit(&table->root, memory_order_acquire);
    return (gb_table_walk){.slots = gb_table_root_slots(root), .item = gb_table_root_item(root)};
}

/* Any thread. NULL at the end. */
static inline void *gb_table_walk_next(gb_table_walk *walk)
{
    while (walk->slots != NULL && walk->index <= walk->slots->mask) {
        uintptr_t word =
            atomic_load_explicit(&walk->slots->items[walk->index++], memory_order_acquire);
        if (word != 0 && word != GB_TABLE_MARKER) {
            return gb_table_unpack(word);
        }
    }
    void *item = walk->item;
    walk->item = NULL;
    return item;
}

/* Walking so few slots takes microseconds, so only larger tables have room for an observer. */
#define GB_TABLE_SMALL_CAPACITY_MAX 256u

static inline bool gb_table_is_large(const gb_table_slots *slots)
{
    return slots != NULL && slots->mask >= GB_TABLE_SMALL_CAPACITY_MAX;
}

/* Learns of the keys that come and go. The table keeps it across rebuilds while it is large. */
typedef struct gb_table_observer {
    /* On the owner's thread. If it returns false, the table retires the observer. */
    bool (*note)(struct gb_table_observer *observer, void *item, bool is_present,
                 uint32_t item_count);
    void (*release)(const gb_allocator *allocator, void *observer);
    gb_table_retire retire;
} gb_table_observer;

/* Any thread, for the slots of a large table. NULL: it has none. */
gb_table_observer *gb_table_observer_of(gb_table_slots *slots);
/* Any thread. The table takes `observer` unless it has one, and each change is then either noted or
 * seen by a later walk of `slots`. Returns the table's observer, or NULL if `slots` are outdated.
 */
gb_table_observer *gb_table_observe(gb_table_slots *slots, gb_table_observer *observer);

/* Owner. Somebody is about to look for an item of this hash. */
static inline void gb_table_prefetch(const gb_table *table, uint32_t hash)
{
    const gb_table_slots *slots =
        gb_table_root_slots(atomic_load_explicit(&table->root, memory_order_relaxed));
    if (slots != NULL) {
        GB_PREFETCH(&slots->items[hash & slots->mask]);
    }
}

/* Owner. Publish `item`, whose key is not there, in the room that was reserved. */
void gb_table_insert(gb_table *table, uint32_t hash, void *item);
/* Owner. Publish `item` in the place of `old`, which has the same hash and key. */
void gb_table_replace(gb_table *table, uint32_t hash, void *old, void *item);
/* Owner. Unpublish `item`. */
void gb_table_remove(gb_table *table, uint32_t hash, void *item);

#endif
