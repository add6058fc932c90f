/* SPDX-License-Identifier: Apache-2.0 */
/* member_list.h: the members as a node publishes them to all threads. A list never changes, and
 * shares the unchanged members with the list before it. */
#ifndef GB_RUNTIME_HANDOFF_MEMBER_LIST_H
#define GB_RUNTIME_HANDOFF_MEMBER_LIST_H

#include <goferbroke/engine.h>

#include <stdatomic.h>

#define GB_MEMBER_CLASS_COUNT 4

typedef struct gb_member_list {
    _Atomic uint32_t refs;
    uint32_t alive_count;
    uint32_t class_counts[GB_MEMBER_CLASS_COUNT];
    uint64_t hash_seed;
    void *by_slot;
    void *by_name;
} gb_member_list;

/* Returns the index in `class_counts` under which the member counts. */
typedef uint32_t gb_member_class_fn(const gb_member *member);

/* The engine's thread. Returns an owned list of its members. `former` is the previous result for
 * this engine, or NULL the first time. Errors: GB_ENOMEM; the next call then has these changes. */
gb_err gb_member_list_open(const gb_allocator *allocator, gb_engine *engine,
                           const gb_member_list *former, gb_member_class_fn *class_of,
                           gb_member_list **out);
/* Any thread that holds a reference, or is in a read section of the list's publisher. */
gb_member_list *gb_member_list_ref(gb_member_list *list);
/* Any thread; NULL is allowed. Fits gb_epoch_retire. */
void gb_member_list_release(const gb_allocator *allocator, void *list);

/* Both lend a member for as long as the list lives, or return NULL. `*cursor` starts at 0. */
const gb_member *gb_member_list_find(const gb_member_list *list, gb_slice name);
const gb_member *gb_member_list_next(const gb_member_list *list, uint32_t *cursor);
/* For a member that a list has lent: the index in `class_counts` under which it counts. */
uint32_t gb_member_list_class(const gb_member *member);

#endif
