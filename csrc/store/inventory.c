/* SPDX-License-Identifier: Apache-2.0 */
/* inventory.c: which entries a journal file has, and which it lacks. */
#include "store/inventory.h"

#include "platform/alloc.h"
#include "platform/bytes.h"
#include "platform/crc32c.h"
#include "platform/hash.h"
#include "store/backlog.h"

#include <errno.h>
#include <string.h>

/* An expiry is derived from two clocks, so it differs a little each time that it is computed. */
#define EXPIRY_TOLERANCE_MS 1000u

static bool is_same_key(void *user, const void *item, const void *key)
{
    (void)user;
    const gb_inventory_key *a = item;
    const gb_inventory_key *b = key;
    return gb_slice_equal(a->group, b->group) && gb_slice_equal(a->key, b->key);
}

static uint64_t hash_key(gb_slice group, gb_slice key)
{
    return gb_hash_combine(gb_hash_bytes(1, group), gb_hash_bytes(2, key));
}

static gb_inventory_key *find_key(const gb_inventory *inventory, gb_slice group, gb_slice key)
{
    const gb_inventory_key wanted = {.group = group, .key = key};
    return gb_hash_map_find(&inventory->keys, hash_key(group, key), &wanted);
}

/* Returns NULL if there is no memory. */
static gb_inventory_key *note_key(gb_inventory *inventory, const gb_journal_entry *entry,
                                  uint64_t at)
{
    gb_inventory_key *key = find_key(inventory, entry->group, entry->key);
    if (key == NULL) {
        size_t size = entry->group.len + entry->key.len;
        key = gb_alloc_zeroed(inventory->allocator, sizeof *key + size);
        if (key == NULL) {
            return NULL;
        }
        uint8_t *bytes = (uint8_t *)(key + 1);
        memcpy(bytes, entry->group.base, size); /* the key follows the group */
        key->group = gb_slice_make(bytes, entry->group.len);
        key->key = gb_slice_make(bytes + entry->group.len, entry->key.len);
        key->first_at = at;
        if (gb_hash_map_insert(&inventory->keys, hash_key(key->group, key->key), key) != GB_OK) {
            gb_free(inventory->allocator, key);
            return NULL;
        }
    }
    key->last_at = at;
    key->last_size = entry->bytes.len;
    key->expires_ms = entry->expires_ms;
    key->is_deleted = entry->is_delete;
    return key;
}

static int note_entry(gb_inventory *inventory, const gb_journal_entry *entry, uint64_t at)
{
    if (inventory->count == inventory->capacity) {
        size_t capacity = 2 * inventory->capacity + 64;
        gb_inventory_entry *entries =
            gb_realloc_array(inventory->allocator, inventory->entries, capacity, sizeof *entries);
        if (entries == NULL) {
            return -ENOMEM;
        }
        inventory->entries = entries;
        inventory->capacity = capacity;
    }
    const gb_inventory_key *key = entry->is_seal ? NULL : note_key(inventory, entry, at);
    if (key == NULL && !entry->is_seal) {
        return -ENOMEM;
    }
    inventory->entries[inventory->count++] = (gb_inventory_entry){key, at, entry->bytes.len};
    return 0;
}

static int read_across_gap(const gb_inventory *inventory, uint64_t at, uint8_t *out, size_t size)
{
    const gb_journal_file *file = inventory->file;
    const gb_journal_gap *gap = &inventory->gap;
    size_t before = at >= gap->start         ? 0
                    : gap->start - at < size ? (size_t)(gap->start - at)
                                             : size;
    int status = file->read(file->user, at, out, before);
    return status != 0 ? status
                       : file->read(file->user, at + before + (gap->end - gap->start), out + before,
                                    size - before);
}

static int read_entries(gb_inventory *inventory)
{
    uint64_t end = inventory->file->size - (inventory->gap.end - inventory->gap.start);
    int status = 0;
    for (uint64_t at = GB_JOURNAL_HEADER_SIZE; at < end && status == 0;) {
        uint8_t head[GB_JOURNAL_HEAD_SIZE_MAX];
        size_t size = end - at < sizeof head ? (size_t)(end - at) : sizeof head;
        status = read_across_gap(inventory, at, head, size);
        if (status != 0) {
            return status;
        }
        gb_journal_entry entry;
        if (!gb_journal_parse_head(gb_slice_make(head, size), &entry) ||
            gb_crc32c(0, head, 4) != gb_load_be32(head + 4) || entry.bytes.len > end - at ||
            entry.bytes.len < GB_JOURNAL_ENTRY_FIXED_SIZE + entry.group.len + entry.key.len) {
            return -EIO;
        }
        status = note_entry(inventory, &entry, at);
        at += entry.bytes.len;
    }
    return status;
}

int gb_inventory_take(gb_inventory *inventory, const gb_allocator *allocator,
                      const gb_journal_file *file, const gb_journal_delta *values,
                      size_t value_count)
{
    *inventory = (gb_inventory){
        .allocator = allocator, .file = file, .values = values, .value_count = value_count};
    gb_hash_map_init(&inventory->keys, allocator, is_same_key, NULL);
    uint8_t header[GB_JOURNAL_HEADER_SIZE];
    uint8_t ordinary[GB_JOURNAL_HEADER_SIZE];
    gb_journal_encode_header(ordinary, file->kind, NULL);
    int status = file->read(file->user, 0, header, sizeof header);
    if (status != 0) {
        return status;
    }
    if (memcmp(header, ordinary, sizeof header) != 0 &&
        !gb_journal_decode_gap(header, file->size, &inventory->gap)) {
        return -EIO;
    }
    inventory->gap.end = inventory->gap.end < file->size ? inventory->gap.end : file->size;
    status = read_entries(inventory);
    for (size_t i = 0; i < value_count && status == 0; i++) {
        const gb_record *record = values[i].record;
        gb_inventory_key *key = find_key(inventory, gb_record_group(record), gb_record_key(record));
        if (key != NULL) {
            key->is_wanted = true;
        }
    }
    return status;
}

void gb_inventory_deinit(gb_inventory *inventory)
{
    size_t cursor = 0;
    for (void *key; (key = gb_hash_map_next(&inventory->keys, &cursor)) != NULL;) {
        gb_free(inventory->allocator, key);
    }
    gb_hash_map_deinit(&inventory->keys);
    gb_free(inventory->allocator, inventory->entries);
}

/* An entry that cannot be compared counts as different, which at worst writes it again. */
static bool is_stored(const gb_inventory *inventory, const gb_journal_delta *value)
{
    const gb_record *record = value->record;
    const gb_inventory_key *key =
        find_key(inventory, gb_record_group(record), gb_record_key(record));
    if (key == NULL || key->last_size != gb_journal_entry_size(record) ||
        key->expires_ms > value->expires_ms + EXPIRY_TOLERANCE_MS ||
        value->expires_ms > key->expires_ms + EXPIRY_TOLERANCE_MS) {
        return false;
    }
    size_t size = key->last_size;
    gb_buf both;
    gb_buf_init(&both, inventory->allocator, 2 * size);
    gb_journal_append_set(&both, record, key->expires_ms);
    uint8_t *stored = gb_buf_extend(&both, size);
    bool is_same = stored != NULL && read_across_gap(inventory, key->last_at, stored, size) == 0 &&
                   memcmp(both.base, stored, size) == 0;
    gb_buf_deinit(&both);
    return is_same;
}

int gb_inventory_add_missing(const gb_inventory *inventory, gb_buf *backlog)
{
    bool is_complete = true;
    size_t cursor = 0;
    for (gb_inventory_key *key; (key = gb_hash_map_next(&inventory->keys, &cursor)) != NULL;) {
        if (!key->is_wanted && !key->is_deleted) {
            is_complete = gb_backlog_add_deletion(backlog, key->group, key->key) && is_complete;
        }
    }
    for (size_t i = 0; i < inventory->value_count; i++) {
        const gb_journal_delta *value = &inventory->values[i];
        if (!is_stored(inventory, value)) {
            is_complete = gb_backlog_add(backlog, value->record, value->expires_ms) && is_complete;
        }
    }
    return is_complete ? 0 : -ENOBUFS;
}
