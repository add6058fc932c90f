/* SPDX-License-Identifier: Apache-2.0 */
/* id_set.h: a set of write ids, as ranges in a gb_buf. The buffer keeps the first error.
 *
 * Adding leaves the ranges in any order. Every set that is read must be normalized. */
#ifndef GB_ENGINE_SHARED_ID_SET_H
#define GB_ENGINE_SHARED_ID_SET_H

#include "engine/shared/value_form.h"
#include "platform/buf.h"

/* The numbers above `after`, up to `last`. */
typedef struct gb_id_range {
    uint64_t process;
    uint32_t after;
    uint32_t last;
} gb_id_range;

void gb_id_set_init(gb_buf *set, const gb_allocator *allocator);
/* Empties the set, frees its memory and forgets its error. */
void gb_id_set_clear(gb_buf *set);
/* Replaces `set` by `source`, which is empty afterwards. */
void gb_id_set_move(gb_buf *set, gb_buf *source);

/* Ignores an empty range. */
void gb_id_set_add_range(gb_buf *set, gb_id_range range);
static inline void gb_id_set_add(gb_buf *set, gb_write_id id)
{
    gb_id_set_add_range(set, (gb_id_range){id.process, id.number - 1, id.number});
}
/* Also takes over the error of `other`, which need not be normalized. */
void gb_id_set_add_all(gb_buf *set, const gb_buf *other);
/* Sorts the ranges, and joins those that touch. */
void gb_id_set_normalize(gb_buf *set);
/* Sets `set`, which is empty, to the ids that an array has more than once. Sorts the array. */
void gb_id_set_find_repeated(gb_buf *set, gb_write_id *ids, size_t count);
/* Takes the ids of `other` out of `set`, which stays normalized. Also takes over the error. */
void gb_id_set_subtract(gb_buf *set, const gb_buf *other);

bool gb_id_set_has(const gb_buf *set, gb_write_id id);
bool gb_id_set_has_any(const gb_buf *set, const gb_buf *other);
/* The number of ids. */
uint64_t gb_id_set_size(const gb_buf *set);
/* The greatest number of a process; 0: the set has none. */
uint32_t gb_id_set_last(const gb_buf *set, uint64_t process);
bool gb_id_set_is_normalized(const gb_buf *set);

static inline size_t gb_id_set_count(const gb_buf *set)
{
    return set->len / sizeof(gb_id_range);
}
static inline gb_id_range *gb_id_set_ranges(const gb_buf *set)
{
    return (gb_id_range *)(void *)set->base;
}

#endif
