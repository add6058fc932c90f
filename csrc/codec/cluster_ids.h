/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_ids.h: the set of random ids by which an unnamed cluster recognises its members. */
#ifndef GB_CODEC_CLUSTER_IDS_H
#define GB_CODEC_CLUSTER_IDS_H

#include "goferbroke/types.h"

#define GB_CLUSTER_IDS_MAX 8u
#define GB_CLUSTER_IDS_SIZE_MAX ((size_t)GB_CLUSTER_IDS_MAX * 8)

/* Ascending and without duplicates. A zeroed struct is the empty set. */
typedef struct gb_cluster_ids {
    uint64_t ids[GB_CLUSTER_IDS_MAX];
    uint32_t count;
} gb_cluster_ids;

/* How firmly a data directory ties a node to the cluster of its ids, in rising order. */
typedef enum gb_tie {
    GB_TIE_NONE,
    /* The ids come from a data directory, and the node has seen no values of their cluster. */
    GB_TIE_TENTATIVE,
    /* The node, or a member that it has met, restored ids and has shared values. */
    GB_TIE_GUARDED,
} gb_tie;

/* Adds `other` to `ids` and keeps the lowest GB_CLUSTER_IDS_MAX, so that the result does not depend
 * on the order of merges. Returns whether `ids` changed. */
bool gb_cluster_ids_merge(gb_cluster_ids *ids, const gb_cluster_ids *other);

bool gb_cluster_ids_intersect(const gb_cluster_ids *a, const gb_cluster_ids *b);

/* Writes each id as be64. The result lies in `memory`. */
gb_slice gb_cluster_ids_encode(const gb_cluster_ids *ids, uint8_t memory[GB_CLUSTER_IDS_SIZE_MAX]);

/* Returns false, and leaves `out` unchanged, unless `bytes` is the encoding of a set. */
bool gb_cluster_ids_decode(gb_slice bytes, gb_cluster_ids *out);

#endif
