/* SPDX-License-Identifier: Apache-2.0 */
/* member_snapshot.h: an immutable picture of the members, for readers of all threads. */
#ifndef GB_TRANSPORT_HANDOFF_MEMBER_SNAPSHOT_H
#define GB_TRANSPORT_HANDOFF_MEMBER_SNAPSHOT_H

#include <goferbroke/engine.h>

#include <stdatomic.h>

/* One allocation: members, then their slots, names and hosts. */
typedef struct gb_members {
    _Atomic uint32_t refs;
    uint32_t count;
    uint16_t *slots; /* of the members, rising; not valid after sorting */
    gb_member members[];
} gb_members;

/* Take a picture. Owner thread of the engine. `former` is NULL, or the picture that
 * gb_engine_mark_listed was last called for. Errors: GB_ENOMEM. */
gb_err gb_members_open(const gb_allocator *allocator, const gb_engine *engine,
                       const gb_members *former, gb_members **out);
/* The same, in the order of the names' bytes. */
gb_err gb_members_open_sorted(const gb_allocator *allocator, const gb_engine *engine,
                              gb_members **out);
/* Any thread that holds a reference, or is in a read section of who publishes it. */
gb_members *gb_members_ref(gb_members *members);
/* Any thread; NULL is allowed. The last one frees. Fits gb_epoch_retire. */
void gb_members_release(const gb_allocator *allocator, void *members);

#endif
