/* SPDX-License-Identifier: Apache-2.0 */
/* copies.c: see copies.h. */
#include "engine/shared/copies.h"

#include "platform/alloc.h"

static uint16_t *slots_of(gb_shared_entry *entry)
{
    return entry->copy_count > GB_SHARED_COPIES_INLINE ? entry->copies.many : entry->copies.few;
}

static uint32_t position_of(const gb_shared_entry *entry, uint32_t slot)
{
    const uint16_t *slots = gb_copies_of(entry);
    uint32_t at = 0;
    while (at < entry->copy_count && slots[at] != slot) {
        at++;
    }
    return at;
}

bool gb_copies_has(const gb_shared_entry *entry, uint32_t slot)
{
    return position_of(entry, slot) < entry->copy_count;
}

/* The room doubles at each power of two. The caller must add a slot if this returns true. */
static bool make_room(gb_shared_entry *entry, const gb_allocator *allocator)
{
    size_t count = entry->copy_count;
    if (count < GB_SHARED_COPIES_INLINE || (count & (count - 1)) != 0) {
        return true;
    }
    uint16_t *many =
        count < GB_SHARED_COPIES_NOTED ? gb_alloc(allocator, 2 * count * sizeof *many) : NULL;
    if (many == NULL) {
        return false;
    }
    memcpy(many, slots_of(entry), count * sizeof *many);
    if (count > GB_SHARED_COPIES_INLINE) {
        gb_free(allocator, entry->copies.many);
    }
    entry->copies.many = many;
    return true;
}

void gb_copies_add(gb_shared_entry *entry, const gb_allocator *allocator, uint32_t slot)
{
    if (gb_copies_has(entry, slot)) {
        return;
    }
    if (!make_room(entry, allocator)) {
        entry->has_more_copies = true;
        return;
    }
    entry->copy_count++;
    slots_of(entry)[entry->copy_count - 1] = (uint16_t)slot;
}

void gb_copies_remove(gb_shared_entry *entry, const gb_allocator *allocator, uint32_t slot)
{
    uint32_t at = position_of(entry, slot);
    if (at == entry->copy_count) {
        return;
    }
    uint16_t *slots = slots_of(entry);
    slots[at] = slots[--entry->copy_count];
    if (entry->copy_count == GB_SHARED_COPIES_INLINE) {
        memcpy(entry->copies.few, slots, sizeof entry->copies.few);
        gb_free(allocator, slots);
    }
}

void gb_copies_clear(gb_shared_entry *entry, const gb_allocator *allocator)
{
    if (entry->copy_count > GB_SHARED_COPIES_INLINE) {
        gb_free(allocator, entry->copies.many);
    }
    entry->copy_count = 0;
    entry->has_more_copies = false;
}
