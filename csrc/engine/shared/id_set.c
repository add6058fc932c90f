/* SPDX-License-Identifier: Apache-2.0 */
/* id_set.c: see id_set.h. */
#include "engine/shared/id_set.h"

#include <stdlib.h>

#define ID_SET_SIZE_MAX (1024 * GB_MIB)

void gb_id_set_init(gb_buf *set, const gb_allocator *allocator)
{
    gb_buf_init(set, allocator, ID_SET_SIZE_MAX);
}

static bool extend_range(gb_id_range *range, gb_id_range next)
{
    if (range->process != next.process || next.after < range->after || next.after > range->last) {
        return false;
    }
    range->last = next.last > range->last ? next.last : range->last;
    return true;
}

void gb_id_set_add_range(gb_buf *set, gb_id_range range)
{
    size_t count = gb_id_set_count(set);
    if (count == 0 || !extend_range(&gb_id_set_ranges(set)[count - 1], range)) {
        gb_buf_append(set, &range, sizeof range);
    }
}

static int compare_ranges(const void *a, const void *b)
{
    const gb_id_range *x = a;
    const gb_id_range *y = b;
    if (x->process != y->process) {
        return x->process < y->process ? -1 : 1;
    }
    return (x->after > y->after) - (x->after < y->after);
}

void gb_id_set_normalize(gb_buf *set)
{
    gb_id_range *ranges = gb_id_set_ranges(set);
    size_t count = gb_id_set_count(set);
    if (count == 0 || set->err != GB_OK) {
        return;
    }
    qsort(ranges, count, sizeof *ranges, compare_ranges);
    size_t kept = 1;
    for (size_t i = 1; i < count; i++) {
        if (!extend_range(&ranges[kept - 1], ranges[i])) {
            ranges[kept++] = ranges[i];
        }
    }
    gb_buf_truncate(set, kept * sizeof *ranges);
}

static int compare_with_range(const void *wanted, const void *item)
{
    const gb_write_id *id = wanted;
    const gb_id_range *range = item;
    if (id->process != range->process) {
        return id->process < range->process ? -1 : 1;
    }
    return (id->number > range->last) - (id->number <= range->after);
}

const gb_id_range *gb_id_set_find(const gb_buf *set, gb_write_id id)
{
    return set->len == 0 ? NULL
                         : bsearch(&id, set->base, gb_id_set_count(set), sizeof(gb_id_range),
                                   compare_with_range);
}
