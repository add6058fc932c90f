/* SPDX-License-Identifier: Apache-2.0 */
/* journal.h: the format of the file `journal`: own user deltas, appended as they are set.
 *
 *   file:  "GBDJ", u32 format version 1, u32 CRC-32C of these 8 bytes; then entries
 *   entry: u32 body size, u32 CRC-32C of the 4 bytes before, u32 CRC-32C of the body; then the body
 *   body:  u8 kind (1 set, 2 delete, 3 seal), u8 value type, u64 expiry (milliseconds since 1970,
 * 0: never), u32 TTL as set in milliseconds, u8 group size, u16 key size, u32 value size, the bytes
 *
 * Numbers are big-endian. A seal has its own place in the file for an expiry and nothing else: it
 * is written when all before it is on the disk. So what does not check behind the last seal was
 * being written when the power went, whichever of its pages came first: the journal ends there, and
 * the rest is cut off. Before a seal it is damage, and refused. */
#ifndef GB_TRANSPORT_STORE_JOURNAL_H
#define GB_TRANSPORT_STORE_JOURNAL_H

#include "platform/buf.h"
#include "state/record.h"

#include <stdio.h>

/* One delta that the journal holds. */
typedef struct gb_journal_delta {
    gb_record *record;
    uint64_t expires_ms; /* since 1970; 0: never */
} gb_journal_delta;

typedef struct gb_journal_content {
    gb_journal_delta *deltas; /* in the order of their last change; expired ones are left out */
    size_t count;
    uint64_t size;      /* of the file up to the last whole entry */
    uint64_t live_size; /* of the entries of `deltas` */
    uint64_t torn_size; /* bytes after `size` that are to be cut off */
} gb_journal_content;

/* Bytes that a delta's entry takes. */
size_t gb_journal_entry_size(const gb_record *record);
void gb_journal_append_header(gb_buf *out);
void gb_journal_append_set(gb_buf *out, const gb_record *record, uint64_t expires_ms);
void gb_journal_append_delete(gb_buf *out, gb_slice group, gb_slice key);
/* `at`: where it will stand in the file. */
void gb_journal_append_seal(gb_buf *out, uint64_t at);

/* An entry in memory. The slices point into it. */
typedef struct gb_journal_entry {
    gb_slice bytes; /* the whole entry */
    gb_slice group;
    gb_slice key;
    bool is_delete;
} gb_journal_entry;

/* Takes the first entry off `entries`, which must hold only what the functions above appended.
 * Returns false if it is empty. */
bool gb_journal_next_entry(gb_slice *entries, gb_journal_entry *out);

/* Read all of `file`, from its beginning. `now_ms`: since 1970. `content` is to be given to
 * gb_journal_content_deinit also on failure.
 * Errors: GB_ESTORE with "journal: damaged at byte N" or so, GB_EIO, GB_ENOMEM. */
gb_err gb_journal_load(const gb_allocator *allocator, FILE *file, uint64_t now_ms,
                       gb_journal_content *content, gb_err_info *info);
void gb_journal_content_deinit(const gb_allocator *allocator, gb_journal_content *content);

#endif
