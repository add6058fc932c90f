/* SPDX-License-Identifier: Apache-2.0 */
/* placement.h: assigns shards to members as a pure function, so that every node and every language
 * computes the same owners. docs/design/INSIDE-THE-KIT.md describes it, and
 * Tests/Vectors/placement.txt has examples. The results never change between releases. All
 * functions are thread-safe. */
#ifndef GOFERBROKE_PLACEMENT_H
#define GOFERBROKE_PLACEMENT_H

#include <goferbroke/alloc.h>
#include <goferbroke/err.h>
#include <goferbroke/export.h>
#include <goferbroke/types.h>

#ifdef __cplusplus
extern "C" {
#endif

#define GB_PLACEMENT_SHARDS_MAX 65536
#define GB_PLACEMENT_REPLICAS_MAX 16
#define GB_PLACEMENT_WEIGHT_MAX 10000
/* In the result of gb_placement_assign: there are fewer members than replicas. */
#define GB_PLACEMENT_NOBODY UINT32_MAX

/* Frozen, because callers allocate arrays of it. */
typedef struct gb_placement_member {
    gb_slice name;   /* 1 to 255 bytes, and different for each member */
    gb_slice zone;   /* empty: the member is a zone of its own */
    uint32_t weight; /* at most GB_PLACEMENT_WEIGHT_MAX; a member of weight 0 gets nothing */
} gb_placement_member;

/* The shard of a key, from 0 to shard_count - 1. Returns 0 if shard_count is 0. */
GB_EXTERN uint32_t gb_placement_shard(gb_slice key, uint32_t shard_count);

/* The weight that a member's tags `weight` and `draining` stand for; pass an empty slice for a tag
 * that is absent. It is 0 if `draining` is "true". Otherwise it is `weight` if that is a decimal
 * number from 0 to GB_PLACEMENT_WEIGHT_MAX, and 1 if it is anything else. */
GB_EXTERN uint32_t gb_placement_weight(gb_slice weight, gb_slice draining);

/* The rendezvous score of a member for a key, without a load cap: the member with the greatest
 * score is the key's first choice. It is 0 only for weight 0. */
GB_EXTERN uint64_t gb_placement_score(gb_slice key, gb_slice name, uint32_t weight);

/* Writes shard_count * replica_count positions in `members` to `owners`: first those of shard 0,
 * beginning with its primary. The order of `members` does not affect which names are chosen.
 * `allocator` may be NULL (malloc), and so may `info`. The time is O(shard_count * member_count).
 * Errors: GB_EINVAL (`info` names the argument), GB_ENOMEM. */
GB_EXTERN gb_err gb_placement_assign(const gb_placement_member *members, uint32_t member_count,
                                     uint32_t shard_count, uint32_t replica_count,
                                     const gb_allocator *allocator, uint32_t *owners,
                                     gb_err_info *info);

#ifdef __cplusplus
}
#endif

#endif
