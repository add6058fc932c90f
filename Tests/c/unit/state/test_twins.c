/* SPDX-License-Identifier: Apache-2.0 */
/* Equal records of system lanes share their bytes. */
#include "state_support.h"

#define TEXT(string) gb_slice_from_str(string)

/* Delivers a reset with the key "k" to a system lane, or just its end if `from` is not 0. */
static void reset(gb_test *t, gb_map *map, gb_participant *target, const char *value, uint64_t from)
{
    gb_participant *self;
    gb_map *source = state_open_owner(t, "source", &self);
    state_set(t, source, self, "k", value, 0);
    if (from > 0) {
        state_set(t, source, self, "last", "v", 0);
    }
    state_message message;
    state_select(t, source, self, (gb_selection){.from = from}, 4096, &message);
    message.deltas.lane = GB_LANE_SYSTEM;
    message.deltas.flags = GB_DELTAS_RESET | (from > 0 ? GB_DELTAS_END : 0);
    gb_apply_result result;
    expect_ok(gb_map_apply(map, target, &message.deltas, 0, &result));
    expect_true(result.is_staging == (from == 0));
    state_message_deinit(&message);
    gb_map_close(source);
}

static gb_slice value_of(const gb_participant *p)
{
    return gb_record_value(gb_map_get(p, GB_LANE_SYSTEM, TEXT("g"), TEXT("k")));
}

GB_TEST(twins, lanes_that_are_staged_together_share_equal_values_only)
{
    gb_map *map = state_open(t);
    gb_participant *a = state_add(t, map, "a", 1);
    gb_participant *b = state_add(t, map, "b", 1);
    gb_participant *c = state_add(t, map, "c", 1);
    for (uint64_t from = 0; from < 2; from++) {
        reset(t, map, a, "same", from);
        reset(t, map, b, "else", from);
        reset(t, map, c, "same", from);
    }
    expect_true(value_of(a).base == value_of(c).base);
    gb_map_remove(map, a);
    expect_slice(value_of(b), TEXT("else"));
    expect_slice(value_of(c), TEXT("same"));
    gb_map_close(map);
}
