/* SPDX-License-Identifier: Apache-2.0 */
/* member_snapshot.c: pictures of the members. */
#include "runtime/handoff/member_snapshot.h"

#include "engine/driver.h"
#include "platform/alloc.h"
#include "platform/assert.h"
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

/* Members of the engine into `out`, which has room for all slots; their slices are lent. Returns
 * how many, and the bytes of their slices. */
static uint32_t look_at_all(const gb_engine *engine, const gb_members *former, uint32_t slot_end,
                            gb_member *out, uint16_t *slots, size_t *bytes)
{
    uint32_t count = 0;
    *bytes = 0;
    for (uint32_t slot = 0, next = 0; slot < slot_end; slot++) {
        bool was_listed = former != NULL && next < former->count && former->slots[next] == slot;
        const gb_member *listed = was_listed ? &former->members[next++] : NULL;
        if (gb_engine_relist_member(engine, slot, listed, &out[count])) {
            slots[count] = (uint16_t)slot;
            gb_engine_show_member(engine, &out[count]);
            *bytes += out[count].name.len + out[count].host.len;
            count++;
        }
    }
    return count;
}

gb_err gb_members_open(const gb_allocator *allocator, const gb_engine *engine,
                       const gb_members *former, gb_members **out)
{
    uint32_t slot_end = gb_map_slot_end(gb_engine_map(engine));
    gb_member *found = gb_alloc_array(allocator, slot_end + 1, sizeof *found + sizeof(uint16_t));
    if (found == NULL) {
        return GB_ENOMEM;
    }
    size_t bytes;
    uint16_t *slots = (uint16_t *)&found[slot_end];
    uint32_t count = look_at_all(engine, former, slot_end, found, slots, &bytes);
    gb_members *members =
        gb_alloc(allocator, sizeof *members + count * (sizeof *found + sizeof *slots) + bytes);
    if (members != NULL) {
        atomic_init(&members->refs, 1);
        members->count = count;
        members->slots = memcpy(&members->members[count], slots, count * sizeof *slots);
        uint8_t *at = (uint8_t *)&members->slots[count];
        for (uint32_t i = 0; i < count; i++) {
            copy_slice(&found[i].name, &at);
            copy_slice(&found[i].host, &at);
            members->members[i] = found[i];
        }
        *out = members;
    }
    gb_free(allocator, found);
    return members == NULL ? GB_ENOMEM : GB_OK;
}

static int compare_names(const void *a, const void *b)
{
    return gb_slice_compare(((const gb_member *)a)->name, ((const gb_member *)b)->name);
}

gb_err gb_members_open_sorted(const gb_allocator *allocator, const gb_engine *engine,
                              gb_members **out)
{
    gb_err err = gb_members_open(allocator, engine, NULL, out);
    if (err == GB_OK) {
        qsort((*out)->members, (*out)->count, sizeof(gb_member), compare_names);
    }
    return err;
}

gb_members *gb_members_ref(gb_members *members)
{
    uint32_t before = atomic_fetch_add_explicit(&members->refs, 1, memory_order_relaxed);
    GB_ASSERT(before > 0 && before < UINT32_MAX);
    return members;
}

void gb_members_release(const gb_allocator *allocator, void *object)
{
    gb_members *members = object;
    if (members == NULL) {
        return;
    }
    uint32_t before = atomic_fetch_sub_explicit(&members->refs, 1, memory_order_acq_rel);
    GB_ASSERT(before > 0);
    if (before == 1) {
        gb_free(allocator, members);
    }
}
