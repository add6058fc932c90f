/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/messaging/breaks.h"

#include "platform/alloc.h"

/* Every link of the rings of the largest cluster fits. */
#define BREAKS_MAX ((uint32_t)GB_RING_COUNT * GB_PARTICIPANTS_MAX)
#define CAPACITY_MIN 16u

typedef struct gb_break {
    uint32_t pair;
    gb_time_us reported_at;
} gb_break;

static uint32_t pair_of(uint16_t one, uint16_t other)
{
    return one < other ? (uint32_t)one << 16 | other : (uint32_t)other << 16 | one;
}

/* Where the pair is, or belongs. */
static uint32_t position_of(const gb_breaks *breaks, uint32_t pair)
{
    uint32_t low = 0;
    uint32_t high = breaks->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (breaks->items[middle].pair < pair) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool make_room(gb_engine *e, gb_breaks *breaks)
{
    if (breaks->count < breaks->capacity) {
        return true;
    }
    uint32_t capacity = breaks->capacity == 0 ? CAPACITY_MIN : 2 * breaks->capacity;
    gb_break *items = capacity > BREAKS_MAX
                          ? NULL
                          : gb_realloc_array(e->allocator, breaks->items, capacity, sizeof *items);
    if (items == NULL) {
        return false;
    }
    breaks->items = items;
    breaks->capacity = capacity;
    return true;
}

bool gb_breaks_add(gb_engine *e, uint16_t one, uint16_t other)
{
    gb_breaks *breaks = &e->calls.state->breaks;
    uint32_t pair = pair_of(one, other);
    uint32_t at = position_of(breaks, pair);
    if (at == breaks->count || breaks->items[at].pair != pair) {
        if (!make_room(e, breaks)) {
            return false;
        }
        memmove(breaks->items + at + 1, breaks->items + at,
                (breaks->count - at) * sizeof *breaks->items);
        breaks->count++;
    }
    breaks->items[at] = (gb_break){pair, e->now};
    return true;
}

gb_time_us gb_breaks_reported_at(const gb_engine *e, uint16_t one, uint16_t other)
{
    const gb_breaks *breaks = &e->calls.state->breaks;
    uint32_t pair = pair_of(one, other);
    uint32_t at = position_of(breaks, pair);
    bool is_known = at < breaks->count && breaks->items[at].pair == pair;
    return is_known ? breaks->items[at].reported_at : GB_NO_TIME;
}

void gb_breaks_expire(gb_engine *e)
{
    gb_breaks *breaks = &e->calls.state->breaks;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < breaks->count; i++) {
        if (e->now < breaks->items[i].reported_at + BREAK_LIFETIME) {
            breaks->items[kept] = breaks->items[i];
            kept++;
        }
    }
    breaks->count = kept;
    if (kept == 0) {
        gb_free(e->allocator, breaks->items);
        *breaks = (gb_breaks){0};
    }
}
