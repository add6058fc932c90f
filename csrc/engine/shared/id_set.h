/* SPDX-License-Identifier: Apache-2.0 */
/* id_set.h: a set of write ids, as ranges in a gb_buf. The buffer keeps the first error. */
#ifndef GB_ENGINE_SHARED_ID_SET_H
#define GB_ENGINE_SHARED_ID_SET_H

#include "engine/shared/value_form.h"
#include "platform/buf.h"

/* The numbers above `after`, up to `last`. An empty range says that the process got that far. */
typedef struct gb_id_range {
    uint64_t process;
    uint32_t after;
    uint32_t last;
} gb_id_range;

void gb_id_set_init(gb_buf *set, const gb_allocator *allocator);
void gb_id_set_add_range(gb_buf *set, gb_id_range range);
static inline void gb_id_set_add(gb_buf *set, gb_write_id id)
{
    gb_id_set_add_range(set, (gb_id_range){id.process, id.number - 1, id.number});
}
/* Sorts the ranges, and joins those that touch. */
void gb_id_set_normalize(gb_buf *set);
/* In a normalized set; NULL: it lacks the id. */
const gb_id_range *gb_id_set_find(const gb_buf *set, gb_write_id id);

static inline size_t gb_id_set_count(const gb_buf *set)
{
    return set->len / sizeof(gb_id_range);
}
static inline gb_id_range *gb_id_set_ranges(const gb_buf *set)
{
    return (gb_id_range *)(void *)set->base;
}

#endif
