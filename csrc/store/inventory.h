/* SPDX-License-Identifier: Apache-2.0 */
/* inventory.h: lists the entries of a journal file, and compares them with the node's values.
 *
 * It holds keys and offsets, but no values. Offsets count the journal without its gap. Every
 * function blocks, and returns 0 or -errno. */
#ifndef GB_TRANSPORT_STORE_INVENTORY_H
#define GB_TRANSPORT_STORE_INVENTORY_H

#include "platform/hash_map.h"
#include "platform/limits.h"
#include "store/journal.h"

/* Access to the journal. Tests replace it to fail or lose power at each step. */
typedef struct gb_journal_file {
    /* Each transfers all bytes or fails. */
    int (*read)(void *user, uint64_t at, uint8_t *out, size_t size);
    int (*write)(void *user, uint64_t at, gb_slice bytes);
    int (*truncate)(void *user, uint64_t size);
    int (*sync)(void *user);
    void *user;
    uint64_t size; /* compaction updates it */
    gb_journal_kind kind;
} gb_journal_file;

#define GB_JOURNAL_HEAD_SIZE_MAX (GB_JOURNAL_ENTRY_FIXED_SIZE + GB_GROUP_SIZE_MAX + GB_KEY_SIZE_MAX)

typedef struct gb_inventory_key {
    gb_slice group;
    gb_slice key;
    uint64_t first_at; /* of the key's oldest entry */
    uint64_t last_at;  /* of its newest one */
    size_t last_size;
    uint64_t expires_ms; /* of the newest entry */
    bool is_deleted;     /* the newest entry is a deletion */
    bool is_wanted;      /* the node has a value for it */
} gb_inventory_key;

typedef struct gb_inventory_entry {
    const gb_inventory_key *key; /* NULL for a seal */
    uint64_t at;
    size_t size;
} gb_inventory_entry;

typedef struct gb_inventory {
    const gb_allocator *allocator;
    const gb_journal_file *file;
    const gb_journal_delta *values;
    size_t value_count;
    gb_journal_gap gap; /* all zeros if there is none */
    gb_hash_map keys;
    gb_inventory_entry *entries; /* in the file's order */
    size_t count;
    size_t capacity;
} gb_inventory;

/* Reads a journal that ends with a whole entry. `values` are all values of the node. Borrows every
 * argument until gb_inventory_deinit, which is also needed after a failure. */
int gb_inventory_take(gb_inventory *inventory, const gb_allocator *allocator,
                      const gb_journal_file *file, const gb_journal_delta *values,
                      size_t value_count);
void gb_inventory_deinit(gb_inventory *inventory);

/* Adds to `backlog` the entries that make a journal without a gap agree with the values. Returns
 * -ENOBUFS if some did not fit. */
int gb_inventory_add_missing(const gb_inventory *inventory, gb_buf *backlog);

#endif
