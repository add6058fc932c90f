/* SPDX-License-Identifier: Apache-2.0 */
/* slot_set.h: a set of members' slots that needs no allocation. Zeroed memory is an empty set. */
#ifndef GB_ENGINE_CORE_SLOT_SET_H
#define GB_ENGINE_CORE_SLOT_SET_H

#include <goferbroke/limits.h>

#include <stdbool.h>
#include <stdint.h>

typedef struct gb_slot_set {
    uint32_t word_end; /* the words from here on are 0 */
    uint64_t words[GB_PARTICIPANTS_MAX / 64];
} gb_slot_set;

static inline bool gb_slot_set_has(const gb_slot_set *set, uint32_t slot)
{
    return (set->words[slot / 64] >> slot % 64 & 1) != 0;
}

static inline void gb_slot_set_add(gb_slot_set *set, uint32_t slot)
{
    set->words[slot / 64] |= UINT64_C(1) << slot % 64;
    set->word_end = slot / 64 < set->word_end ? set->word_end : slot / 64 + 1;
}

static inline void gb_slot_set_remove(gb_slot_set *set, uint32_t slot)
{
    set->words[slot / 64] &= ~(UINT64_C(1) << slot % 64);
}

static inline void gb_slot_set_clear(gb_slot_set *set)
{
    while (set->word_end > 0) {
        set->words[--set->word_end] = 0;
    }
}

/* Advances `*slot` to the first element from there on. Returns false if there is none. */
static inline bool gb_slot_set_next(const gb_slot_set *set, uint32_t *slot)
{
    for (uint32_t at = *slot; at / 64 < set->word_end; at = (at | 63) + 1) {
        uint64_t rest = set->words[at / 64] >> at % 64;
        if (rest != 0) {
            *slot = at + (uint32_t)__builtin_ctzll(rest);
            return true;
        }
    }
    return false;
}

#endif
