/* SPDX-License-Identifier: Apache-2.0 */
/* key_filter.h: a set of keys in constant space. It may claim to hold a key that was never added,
 * but never the reverse. All zeros is the empty set. */
#ifndef GB_TRANSPORT_STORE_KEY_FILTER_H
#define GB_TRANSPORT_STORE_KEY_FILTER_H

#include "platform/hash.h"

#define GB_KEY_FILTER_WORDS 128u

typedef struct gb_key_filter {
    uint64_t words[GB_KEY_FILTER_WORDS];
} gb_key_filter;

static inline uint64_t gb_key_filter_bit(gb_slice group, gb_slice key)
{
    return gb_hash_mix(gb_hash_bytes(gb_hash_bytes(0, group), key)) %
           (GB_KEY_FILTER_WORDS * UINT64_C(64));
}

static inline void gb_key_filter_add(gb_key_filter *filter, gb_slice group, gb_slice key)
{
    uint64_t bit = gb_key_filter_bit(group, key);
    filter->words[bit / 64] |= UINT64_C(1) << bit % 64;
}

static inline void gb_key_filter_add_all(gb_key_filter *filter)
{
    for (uint32_t i = 0; i < GB_KEY_FILTER_WORDS; i++) {
        filter->words[i] = UINT64_MAX;
    }
}

static inline bool gb_key_filter_may_hold(const gb_key_filter *filter, gb_slice group, gb_slice key)
{
    uint64_t bit = gb_key_filter_bit(group, key);
    return (filter->words[bit / 64] >> bit % 64 & 1) != 0;
}

#endif
