/* SPDX-License-Identifier: Apache-2.0 */
/* member_snapshot.c: pictures of the members. */
#include "runtime/handoff/member_snapshot.h"

#include "engine/driver.h"
#include "platform/alloc.h"
#include "state/map.h"

#include <stdlib.h>
#include <string.h>

static void copy_slice(gb_slice *slice, uint8_t **at)
{
    if (slice->len > 0) {
        memcpy(*at, slice->base, slice->len);
    }
    slice->base = *at;
    *at += slice->len;
}

static int compare_names(const void *a, const void *b)
{
    return gb_slice_compare(((const gb_member *)a)->name, ((const gb_member *)b)->name);
}

gb_err gb_members_open_matching(const gb_allocator *allocator, const gb_engine *engine,
                                gb_member_matches_fn *matches, const void *user, gb_members **out)
{
    uint32_t slot_end = gb_map_slot_end(gb_engine_map(engine));
    gb_member *found = gb_alloc_array(allocator, slot_end + 1, sizeof *found);
    if (found == NULL) {
        return GB_ENOMEM;
    }
    uint32_t count = 0;
    size_t bytes = 0;
    for (uint32_t slot = 0; slot < slot_end; slot++) {
        gb_member_outline outline;
        bool is_wanted = matches == NULL || (gb_engine_outline_member(engine, slot, &outline) &&
                                             matches(user, &outline));
        if (is_wanted && gb_engine_member_in(engine, slot, &found[count])) {
            gb_engine_show_member(engine, &found[count]);
            bytes += found[count].name.len + found[count].host.len;
            count++;
        }
    }
    gb_members *members = gb_alloc(allocator, sizeof *members + count * sizeof *found + bytes);
    if (members != NULL) {
        members->count = count;
        uint8_t *at = (uint8_t *)&members->members[count];
        for (uint32_t i = 0; i < count; i++) {
            copy_slice(&found[i].name, &at);
            copy_slice(&found[i].host, &at);
            members->members[i] = found[i];
        }
        qsort(members->members, count, sizeof *found, compare_names);
        *out = members;
    }
    gb_free(allocator, found);
    return members == NULL ? GB_ENOMEM : GB_OK;
}

void gb_members_release(const gb_allocator *allocator, gb_members *members)
{
    gb_free(allocator, members);
}
