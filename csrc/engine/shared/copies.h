/* SPDX-License-Identifier: Apache-2.0 */
/* copies.h: the slots of the other participants that publish an entry's winner. */
#ifndef GB_ENGINE_SHARED_COPIES_H
#define GB_ENGINE_SHARED_COPIES_H

#include "engine/shared/table.h"

/* Lends `copy_count` slots until the next change. */
static inline const uint16_t *gb_copies_of(const gb_shared_entry *entry)
{
    return entry->copy_count > GB_SHARED_COPIES_INLINE ? entry->copies.many : entry->copies.few;
}
bool gb_copies_has(const gb_shared_entry *entry, uint32_t slot);
/* Sets `has_more_copies` instead if there is no room or no memory. */
void gb_copies_add(gb_shared_entry *entry, const gb_allocator *allocator, uint32_t slot);
void gb_copies_remove(gb_shared_entry *entry, const gb_allocator *allocator, uint32_t slot);
void gb_copies_clear(gb_shared_entry *entry, const gb_allocator *allocator);

#endif
