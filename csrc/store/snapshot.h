/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot.h: all that a journal must hold at one moment, for a rewrite or a backup. */
#ifndef GB_STORE_SNAPSHOT_H
#define GB_STORE_SNAPSHOT_H

#include "store/store.h"

/* Holds a reference to each record, so any thread can use it. */
typedef struct gb_journal_snapshot {
    const gb_allocator *allocator;
    gb_journal_kind kind;
    gb_journal_delta *deltas;
    size_t count;
    size_t capacity;
    uint64_t size; /* of the entries of `deltas` */
    size_t encoded_count;
    uint64_t encoded_size;
} gb_journal_snapshot;

/* On the loop. `out` needs gb_journal_snapshot_deinit also after an error. Errors: GB_ENOMEM. */
gb_err gb_store_snapshot(const gb_store *store, gb_journal_kind kind, gb_journal_snapshot *out);
/* On the loop, without a walk. It is about the size that a snapshot would have, or more: it counts
 * transient values too. */
uint64_t gb_store_live_size(const gb_store *store, gb_journal_kind kind);
/* A zeroed snapshot is allowed. */
void gb_journal_snapshot_deinit(gb_journal_snapshot *snapshot);

static inline uint64_t gb_journal_snapshot_file_size(const gb_journal_snapshot *snapshot)
{
    return GB_JOURNAL_EMPTY_SIZE + snapshot->size + GB_JOURNAL_ENTRY_FIXED_SIZE;
}

/* Replaces the contents of `chunk` with about the next GB_CHUNK_SIZE bytes of the file. Returns
 * false after the end, or if `chunk` has an error. */
bool gb_journal_snapshot_encode(gb_journal_snapshot *snapshot, gb_buf *chunk);

/* When a record with a TTL expires, in milliseconds since 1970; 0 for any other. */
uint64_t gb_store_expiry_ms(const gb_record *record);

#endif
