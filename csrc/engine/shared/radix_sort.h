/* SPDX-License-Identifier: Apache-2.0 */
/* radix_sort.h: sorts in linear time. A review sorts one item for each entry of the table, and the
 * event loop waits meanwhile. */
#ifndef GB_ENGINE_SHARED_RADIX_SORT_H
#define GB_ENGINE_SHARED_RADIX_SORT_H

#include "platform/alloc.h"
#include "platform/hints.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#define GB_RADIX_COUNT_MIN 1024u

typedef uint64_t gb_radix_key(const void *item);

/* Copies the items in the order of the byte of their keys at `shift`. */
static GB_ALWAYS_INLINE void gb_radix_pass(uint8_t *to, const uint8_t *from, size_t count,
                                           size_t size, gb_radix_key *key, unsigned shift)
{
    size_t places[UINT8_MAX + 2] = {0};
    for (size_t i = 0; i < count; i++) {
        places[(uint8_t)(key(from + i * size) >> shift) + 1]++;
    }
    for (size_t digit = 1; digit <= UINT8_MAX; digit++) {
        places[digit] += places[digit - 1];
    }
    for (size_t i = 0; i < count; i++) {
        size_t place = places[(uint8_t)(key(from + i * size) >> shift)]++;
        memcpy(to + place * size, from + i * size, size);
    }
}

/* Items with equal keys keep their order. For few items, or without memory, it changes nothing and
 * returns false; use qsort then. */
static GB_ALWAYS_INLINE bool gb_radix_sort(const gb_allocator *allocator, void *items, size_t count,
                                           size_t size, gb_radix_key *key)
{
    uint8_t *spare = count < GB_RADIX_COUNT_MIN ? NULL : gb_alloc_array(allocator, count, size);
    if (spare == NULL) {
        return false;
    }
    uint64_t differing = 0;
    for (size_t i = 1; i < count; i++) {
        differing |= key(items) ^ key((const uint8_t *)items + i * size);
    }
    for (unsigned shift = 0; shift < 64; shift += 8) {
        if ((uint8_t)(differing >> shift) != 0) {
            gb_radix_pass(spare, items, count, size, key, shift);
            memcpy(items, spare, count * size);
        }
    }
    gb_free(allocator, spare);
    return true;
}

#endif
