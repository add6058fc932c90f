/* SPDX-License-Identifier: Apache-2.0 */
/* member_snapshot.h: a sorted copy of all members, for reports. */
#ifndef GB_TRANSPORT_HANDOFF_MEMBER_SNAPSHOT_H
#define GB_TRANSPORT_HANDOFF_MEMBER_SNAPSHOT_H

#include <goferbroke/engine.h>

#include "engine/driver.h"

/* Names and hosts are copied too, so the engine may change meanwhile. */
typedef struct gb_members {
    uint32_t count;
    gb_member members[];
} gb_members;

typedef bool gb_member_matches_fn(const void *user, const gb_member_outline *member);

/* The engine's thread. Copies the members that match, in the order of the names' bytes. NULL
 * matches all. Errors: GB_ENOMEM. */
gb_err gb_members_open_matching(const gb_allocator *allocator, const gb_engine *engine,
                                gb_member_matches_fn *matches, const void *user, gb_members **out);
/* NULL is allowed. */
void gb_members_release(const gb_allocator *allocator, gb_members *members);

#endif
