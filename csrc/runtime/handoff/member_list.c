/* SPDX-License-Identifier: Apache-2.0 */
/* member_list.c: see member_list.h.
 *
 * A list is two sparse arrays of the same entries. One is indexed by slot, and the other is a hash
 * table of the names with linear probing. Each array is a tree of reference-counted branches, so
 * that a change copies only the path to its entry. */
#include "runtime/handoff/member_list.h"

#include "engine/driver.h"
#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/hash.h"
#include "state/map.h"

#include <string.h>

#define BRANCH_BITS 3u
#define BRANCH_WIDTH (1u << BRANCH_BITS)
#define ARRAY_HEIGHT 5u
#define ARRAY_LENGTH (1u << (BRANCH_BITS * ARRAY_HEIGHT))
_Static_assert(ARRAY_LENGTH >= 2 * GB_PARTICIPANTS_MAX, "the hash table is at most half full");

/* A part of an array is an entry at height 0, and a branch above. Both begin with `refs`. */
typedef struct listed_entry {
    _Atomic uint32_t refs;
    uint16_t home; /* where the search for its name begins */
    uint16_t class_index;
    gb_member member;
    uint8_t bytes[]; /* the name and the host */
} listed_entry;

typedef struct listed_branch {
    _Atomic uint32_t refs;
    void *parts[BRANCH_WIDTH];
} listed_branch;

/* ---- Sparse arrays --------------------------------------------------------------------------- */

static void *part_ref(void *part)
{
    if (part != NULL) {
        _Atomic uint32_t *refs = part;
        uint32_t before = atomic_fetch_add_explicit(refs, 1, memory_order_relaxed);
        GB_ASSERT(before > 0 && before < UINT32_MAX);
    }
    return part;
}

static bool drop_is_last(_Atomic uint32_t *refs)
{
    uint32_t before = atomic_fetch_sub_explicit(refs, 1, memory_order_acq_rel);
    GB_ASSERT(before > 0);
    return before == 1;
}

static void part_release(const gb_allocator *allocator, void *part, uint32_t height)
{
    if (part == NULL || !drop_is_last(part)) {
        return;
    }
    for (uint32_t i = 0; height > 0 && i < BRANCH_WIDTH; i++) {
        part_release(allocator, ((listed_branch *)part)->parts[i], height - 1);
    }
    gb_free(allocator, part);
}

static void **part_below(listed_branch *branch, uint32_t height, uint32_t index)
{
    return &branch->parts[(index >> (BRANCH_BITS * (height - 1))) % BRANCH_WIDTH];
}

/* Indexes wrap around at ARRAY_LENGTH, here and in array_put. */
static listed_entry *array_get(void *part, uint32_t index)
{
    for (uint32_t height = ARRAY_HEIGHT; height > 0 && part != NULL; height--) {
        part = *part_below(part, height, index);
    }
    return part;
}

/* Makes `*place` a branch that no other list has. Returns false without memory. */
static bool branch_unshare(const gb_allocator *allocator, void **place, uint32_t height)
{
    listed_branch *old = *place;
    if (old != NULL && atomic_load(&old->refs) == 1) {
        return true;
    }
    listed_branch *copy = gb_alloc(allocator, sizeof *copy);
    if (copy == NULL) {
        return false;
    }
    atomic_init(&copy->refs, 1);
    for (uint32_t i = 0; i < BRANCH_WIDTH; i++) {
        copy->parts[i] = old == NULL ? NULL : part_ref(old->parts[i]);
    }
    part_release(allocator, old, height);
    *place = copy;
    return true;
}

/* Borrows `entry`, which may be NULL. Returns false without memory. */
static bool array_put(const gb_allocator *allocator, void **place, uint32_t height, uint32_t index,
                      listed_entry *entry)
{
    if (height == 0) {
        part_release(allocator, *place, 0);
        *place = part_ref(entry);
        return true;
    }
    if (!branch_unshare(allocator, place, height) ||
        !array_put(allocator, part_below(*place, height, index), height - 1, index, entry)) {
        return false;
    }
    const listed_branch *branch = *place;
    for (uint32_t i = 0; i < BRANCH_WIDTH; i++) {
        if (branch->parts[i] != NULL) {
            return true;
        }
    }
    part_release(allocator, *place, height);
    *place = NULL;
    return true;
}

/* ---- Changes. Each returns false without memory, and the list can then only be released. ----- */

static uint16_t home_of_name(const gb_member_list *list, gb_slice name)
{
    return (uint16_t)(gb_hash_bytes(list->hash_seed, name) % ARRAY_LENGTH);
}

static bool names_add(const gb_allocator *allocator, gb_member_list *list, listed_entry *entry)
{
    uint32_t index = entry->home;
    while (array_get(list->by_name, index) != NULL) {
        index++;
    }
    return array_put(allocator, &list->by_name, ARRAY_HEIGHT, index, entry);
}

static bool names_remove(const gb_allocator *allocator, gb_member_list *list,
                         const listed_entry *entry)
{
    uint32_t gap = entry->home;
    while (array_get(list->by_name, gap) != entry) {
        gap++;
        GB_ASSERT(gap < 2 * ARRAY_LENGTH);
    }
    /* An entry whose search passes the gap moves into it. */
    listed_entry *later;
    for (uint32_t index = gap + 1; (later = array_get(list->by_name, index)) != NULL; index++) {
        if ((index - later->home) % ARRAY_LENGTH >= index - gap) {
            if (!array_put(allocator, &list->by_name, ARRAY_HEIGHT, gap, later)) {
                return false;
            }
            gap = index;
        }
    }
    return array_put(allocator, &list->by_name, ARRAY_HEIGHT, gap, NULL);
}

static bool put_listed(const gb_allocator *allocator, gb_member_list *list, uint32_t slot,
                       listed_entry *entry)
{
    const listed_entry *old = array_get(list->by_slot, slot);
    if (old != NULL) {
        list->alive_count -= old->member.status == GB_STATUS_ALIVE ? 1 : 0;
        list->class_counts[old->class_index]--;
    }
    if (entry != NULL) {
        list->alive_count += entry->member.status == GB_STATUS_ALIVE ? 1 : 0;
        list->class_counts[entry->class_index]++;
    }
    return (entry == NULL || names_add(allocator, list, entry)) &&
           (old == NULL || names_remove(allocator, list, old)) &&
           array_put(allocator, &list->by_slot, ARRAY_HEIGHT, slot, entry);
}

static bool is_listed_as(const gb_member *a, const gb_member *b)
{
    return a->generation == b->generation && a->incarnation == b->incarnation &&
           a->status == b->status && a->flags == b->flags && a->accusers == b->accusers &&
           a->port == b->port && gb_slice_equal(a->name, b->name) &&
           gb_slice_equal(a->host, b->host);
}

static bool relist_slot(const gb_allocator *allocator, gb_member_list *list,
                        const gb_engine *engine, uint32_t slot, gb_member_class_fn *class_of)
{
    const listed_entry *old = array_get(list->by_slot, slot);
    gb_member member;
    if (!gb_engine_member_in(engine, slot, &member)) {
        return old == NULL || put_listed(allocator, list, slot, NULL);
    }
    gb_engine_show_member(engine, &member);
    if (old != NULL && is_listed_as(&old->member, &member)) {
        return true;
    }
    listed_entry *entry = gb_alloc(allocator, sizeof *entry + member.name.len + member.host.len);
    if (entry == NULL) {
        return false;
    }
    atomic_init(&entry->refs, 1);
    entry->home = home_of_name(list, member.name);
    entry->class_index = (uint16_t)class_of(&member);
    GB_ASSERT(entry->class_index < GB_MEMBER_CLASS_COUNT);
    entry->member = member;
    entry->member.name.base = memcpy(entry->bytes, member.name.base, member.name.len);
    entry->member.host.base = entry->bytes + member.name.len;
    if (member.host.len > 0) {
        memcpy(entry->bytes + member.name.len, member.host.base, member.host.len);
    }
    bool is_done = put_listed(allocator, list, slot, entry);
    part_release(allocator, entry, 0);
    return is_done;
}

/* ---- Lists ----------------------------------------------------------------------------------- */

gb_err gb_member_list_open(const gb_allocator *allocator, gb_engine *engine,
                           const gb_member_list *former, gb_member_class_fn *class_of,
                           gb_member_list **out)
{
    gb_member_list *list = gb_alloc_zeroed(allocator, sizeof *list);
    if (list == NULL) {
        return GB_ENOMEM;
    }
    atomic_init(&list->refs, 1);
    if (former == NULL) {
        list->hash_seed = gb_map_self(gb_engine_map(engine))->table_hash; /* unknown to peers */
    } else {
        list->hash_seed = former->hash_seed;
        list->alive_count = former->alive_count;
        memcpy(list->class_counts, former->class_counts, sizeof list->class_counts);
        list->by_slot = part_ref(former->by_slot);
        list->by_name = part_ref(former->by_name);
    }
    for (uint32_t slot = 0; gb_engine_next_unlisted(engine, &slot); slot++) {
        if (!relist_slot(allocator, list, engine, slot, class_of)) {
            gb_member_list_release(allocator, list);
            return GB_ENOMEM;
        }
    }
    gb_engine_mark_listed(engine);
    *out = list;
    return GB_OK;
}

gb_member_list *gb_member_list_ref(gb_member_list *list)
{
    (void)part_ref(&list->refs);
    return list;
}

void gb_member_list_release(const gb_allocator *allocator, void *object)
{
    gb_member_list *list = object;
    if (list != NULL && drop_is_last(&list->refs)) {
        part_release(allocator, list->by_slot, ARRAY_HEIGHT);
        part_release(allocator, list->by_name, ARRAY_HEIGHT);
        gb_free(allocator, list);
    }
}

const gb_member *gb_member_list_find(const gb_member_list *list, gb_slice name)
{
    const listed_entry *entry;
    for (uint32_t i = home_of_name(list, name); (entry = array_get(list->by_name, i)) != NULL;
         i++) {
        if (gb_slice_equal(entry->member.name, name)) {
            return &entry->member;
        }
    }
    return NULL;
}

const gb_member *gb_member_list_next(const gb_member_list *list, uint32_t *cursor)
{
    while (*cursor < GB_PARTICIPANTS_MAX) {
        void *part = list->by_slot;
        uint32_t height = ARRAY_HEIGHT;
        for (; height > 0 && part != NULL; height--) {
            part = *part_below(part, height, *cursor);
        }
        *cursor += 1u << (BRANCH_BITS * height); /* skips all slots of a missing branch */
        if (part != NULL) {
            return &((const listed_entry *)part)->member;
        }
    }
    return NULL;
}

uint32_t gb_member_list_class(const gb_member *member)
{
    const void *entry = (const uint8_t *)member - offsetof(listed_entry, member);
    return ((const listed_entry *)entry)->class_index;
}
