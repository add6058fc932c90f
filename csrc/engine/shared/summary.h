/* SPDX-License-Identifier: Apache-2.0 */
/* summary.h: a statement about the history of the table, and its bytes
 * (docs/protocol/EXTENSIONS.md).
 *
 * A summary says: each write in `obsolete` was deleted, or is beaten by a write of its key in
 * `needed`. That stays true for ever, whichever of those writes survive. */
#ifndef GB_ENGINE_SHARED_SUMMARY_H
#define GB_ENGINE_SHARED_SUMMARY_H

#include "engine/shared/floors.h"
#include "engine/shared/id_set.h"

typedef enum gb_summary_kind {
    GB_SUMMARY_REPORT = 0, /* of one process's writes, and those that they replaced */
    GB_SUMMARY_FULL = 1,   /* of all that its writer knew */
} gb_summary_kind;

typedef struct gb_summary {
    gb_summary_kind kind;
    uint64_t purged_until; /* the stamp of the latest purged deletion */
    gb_buf obsolete;
    gb_buf needed;
    gb_floors floors; /* only in a full summary */
} gb_summary;

void gb_summary_init(gb_summary *summary, gb_summary_kind kind, const gb_allocator *allocator);
void gb_summary_deinit(gb_summary *summary);
/* The first error of its sets. */
gb_err gb_summary_error(const gb_summary *summary);
/* Normalizes the sets, and takes the obsolete writes out of the needed ones. */
void gb_summary_normalize(gb_summary *summary);

/* For a normalized summary. `out` keeps the error. */
void gb_summary_encode(const gb_summary *summary, gb_buf *out);
/* Any bytes are safe. Sets `kind` and `purged_until` of `out`, and does not touch its sets. */
bool gb_summary_read_head(gb_slice bytes, gb_summary *out);
/* For bytes that gb_summary_read_head has accepted. The sets keep the error. */
void gb_summary_decode(gb_slice bytes, gb_summary *out);
/* `bytes` must be valid. */
gb_summary_kind gb_summary_kind_of(gb_slice bytes);

#endif
