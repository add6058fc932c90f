/* SPDX-License-Identifier: Apache-2.0 */
/* compact.c: moves a gap through the journal. */
#include "store/compact.h"

#include "platform/alloc.h"
#include "runtime/loop/os.h"
#include "store/files.h"

#include <errno.h>
#include <unistd.h>

/* A step moves at most the gap's size and costs two syncs. So a smaller gap than this may take only
 * a limited number of steps. */
#define LARGE_GAP_SIZE (64 * GB_KIB)
#define SMALL_STEPS_MAX 1024u

/* ---- The real file -------------------------------------------------------------------------- */

static int file_read(void *user, uint64_t at, uint8_t *out, size_t size)
{
    for (size_t done = 0; done < size;) {
        ssize_t count = pread(*(int *)user, out + done, size - done, (off_t)(at + done));
        if (count == 0 || (count < 0 && errno != EINTR)) {
            return count < 0 ? -errno : -EIO;
        }
        done += count > 0 ? (size_t)count : 0;
    }
    return 0;
}

static int file_write(void *user, uint64_t at, gb_slice bytes)
{
    return gb_write_at(*(int *)user, at, bytes);
}

static int file_truncate(void *user, uint64_t size)
{
    return ftruncate(*(int *)user, (off_t)size) == 0 ? 0 : -errno;
}

static int file_sync(void *user)
{
    return gb_os_sync_data(*(int *)user) == 0 ? 0 : -errno;
}

gb_journal_file gb_journal_file_of(gb_journal_kind kind, int *fd, uint64_t size)
{
    return (gb_journal_file){file_read, file_write, file_truncate, file_sync, fd, size, kind};
}

/* ---- Choosing what to remove ---------------------------------------------------------------- */

/* How many leading bytes of an entry remain, in a compaction that begins at `start`. */
static size_t kept_size(const gb_inventory_entry *entry, uint64_t start)
{
    const gb_inventory_key *key = entry->key;
    /* A seal is valid only at its own offset. */
    if (key == NULL || entry->at != key->last_at) {
        return 0;
    }
    if (key->is_wanted && !key->is_deleted) {
        return entry->size;
    }
    /* An older value before `start` would come back, unless a deletion follows it. */
    return key->first_at >= start ? 0 : GB_JOURNAL_ENTRY_FIXED_SIZE + key->group.len + key->key.len;
}

/* Returns the offset of the first run of obsolete entries that makes a large gap, or 0. */
static uint64_t find_large_gap(const gb_inventory *inventory)
{
    uint64_t start = 0;
    uint64_t gap = 0;
    for (size_t i = 0; i < inventory->count && gap < LARGE_GAP_SIZE; i++) {
        const gb_inventory_entry *entry = &inventory->entries[i];
        if (i == 0 && entry->key == NULL) {
            continue; /* it states the file's length */
        }
        start = gap == 0 ? entry->at : start;
        size_t kept = kept_size(entry, start);
        gap = kept == entry->size ? 0 : gap + entry->size - kept;
    }
    return gap >= LARGE_GAP_SIZE ? start : 0;
}

/* Returns the offset of an early obsolete entry whose gap reaches the end in few steps, or 0. */
static uint64_t find_small_gap(const gb_inventory *inventory)
{
    uint64_t start = 0;
    uint64_t gap = 0;
    double steps = 0;
    for (size_t i = 0; i < inventory->count && gap < LARGE_GAP_SIZE; i++) {
        const gb_inventory_entry *entry = &inventory->entries[i];
        if (gap == 0 && entry->key == NULL) {
            continue; /* otherwise the seal after each compaction would cause the next one */
        }
        start = gap == 0 ? entry->at : start;
        size_t kept = kept_size(entry, start);
        steps = gap == 0 ? 0 : steps + (double)kept / (double)gap;
        gap = steps > SMALL_STEPS_MAX ? 0 : gap + entry->size - kept;
    }
    return gap > 0 ? start : 0;
}

/* ---- Moving the gap ------------------------------------------------------------------------- */

typedef struct mover {
    const gb_allocator *allocator;
    const gb_journal_file *file;
    gb_journal_gap gap;
    uint64_t writable_end; /* the end of the gap that the header on disk records */
    uint8_t *chunk;        /* GB_CHUNK_SIZE bytes */
} mover;

/* Writes the header once all that it describes is on disk. NULL stands for no gap. */
static int write_header(const gb_journal_file *file, const gb_journal_gap *gap)
{
    uint8_t header[GB_JOURNAL_HEADER_SIZE];
    gb_journal_encode_header(header, file->kind, gap);
    int status = file->sync(file->user);
    if (status == 0) {
        status = file->write(file->user, 0, gb_slice_make(header, sizeof header));
    }
    return status == 0 ? file->sync(file->user) : status;
}

static int record_gap(mover *m)
{
    m->writable_end = m->gap.end;
    return write_header(m->file, &m->gap);
}

/* Moves `size` bytes from behind the gap to its front. */
static int keep(mover *m, uint64_t size)
{
    if (m->gap.start == m->gap.end) {
        m->writable_end = m->gap.start = m->gap.end = m->gap.end + size;
        return 0;
    }
    int status = 0;
    while (size > 0 && status == 0) {
        if (m->gap.start == m->writable_end) {
            status = record_gap(m);
            continue;
        }
        uint64_t room = m->writable_end - m->gap.start;
        room = room < GB_CHUNK_SIZE ? room : GB_CHUNK_SIZE;
        size_t part = (size_t)(size < room ? size : room);
        status = m->file->read(m->file->user, m->gap.end, m->chunk, part);
        if (status == 0) {
            status = m->file->write(m->file->user, m->gap.start, gb_slice_make(m->chunk, part));
        }
        m->gap.start += part;
        m->gap.end += part;
        size -= part;
    }
    return status;
}

/* Turns the head of the set entry at the gap's start into a deletion, and takes it out of the gap.
 * Both kinds of entry have the key and its size in the same bytes, so a torn write can be repeated.
 */
static int write_deletion(mover *m)
{
    m->gap.has_deletion = true;
    uint8_t head[GB_JOURNAL_HEAD_SIZE_MAX];
    uint64_t gap_size = m->gap.end - m->gap.start;
    size_t size = gap_size < sizeof head ? (size_t)gap_size : sizeof head;
    int status = record_gap(m);
    if (status == 0) {
        status = m->file->read(m->file->user, m->gap.start, head, size);
    }
    gb_journal_entry entry;
    if (status != 0 || !gb_journal_parse_head(gb_slice_make(head, size), &entry)) {
        return status != 0 ? status : -EIO;
    }
    gb_buf deletion;
    gb_buf_init(&deletion, m->allocator, sizeof head);
    gb_journal_append_delete(&deletion, entry.group, entry.key);
    status = deletion.err != GB_OK
                 ? -ENOMEM
                 : m->file->write(m->file->user, m->gap.start, gb_buf_slice(&deletion));
    m->gap.start += deletion.len;
    m->gap.has_deletion = false;
    gb_buf_deinit(&deletion);
    return status == 0 ? record_gap(m) : status;
}

static int pass_entry(mover *m, const gb_inventory_entry *entry, uint64_t start)
{
    uint64_t end = entry->at + entry->size;
    if (entry->at < start) {
        /* An interrupted compaction may have stopped inside this entry. */
        return end > start ? keep(m, end - start) : 0;
    }
    size_t kept = kept_size(entry, start);
    int status = keep(m, kept);
    m->gap.end += entry->size - kept;
    if (status == 0 && kept > 0 && !entry->key->is_wanted && !entry->key->is_deleted) {
        m->gap.start -= kept;
        status = write_deletion(m);
    }
    return status;
}

static int move_gap_to_end(mover *m, const gb_inventory *inventory)
{
    uint64_t start = m->gap.start;
    m->writable_end = start;
    m->chunk = gb_alloc(m->allocator, GB_CHUNK_SIZE);
    int status = m->chunk == NULL ? -ENOMEM : 0;
    for (size_t i = 0; i < inventory->count && status == 0; i++) {
        status = pass_entry(m, &inventory->entries[i], start);
    }
    gb_free(m->allocator, m->chunk);
    return status == 0 ? record_gap(m) : status;
}

/* Cuts off the gap, which begins at `size`. The file must never be shorter than it states. */
static int shorten(const gb_inventory *inventory, uint64_t size)
{
    const gb_journal_file *file = inventory->file;
    int status = 0;
    /* A compaction that an earlier release began may have removed the first seal. */
    if (inventory->count > 0 && inventory->entries[0].key == NULL &&
        inventory->gap.start != GB_JOURNAL_HEADER_SIZE) {
        uint8_t seal[GB_JOURNAL_ENTRY_FIXED_SIZE];
        gb_journal_encode_length(seal, size);
        status = file->write(file->user, GB_JOURNAL_HEADER_SIZE, gb_slice_make(seal, sizeof seal));
        status = status == 0 ? file->sync(file->user) : status;
    }
    return status == 0 ? file->truncate(file->user, size) : status;
}

int gb_compact_recover(const gb_allocator *allocator, const gb_journal_file *file)
{
    uint8_t header[GB_JOURNAL_HEADER_SIZE];
    if (file->size < sizeof header) {
        return 0;
    }
    mover m = {.allocator = allocator, .file = file};
    int status = file->read(file->user, 0, header, sizeof header);
    return status == 0 && gb_journal_decode_gap(header, file->size, &m.gap) && m.gap.has_deletion
               ? write_deletion(&m)
               : status;
}

static void want_all_keys(gb_inventory *inventory)
{
    size_t cursor = 0;
    for (gb_inventory_key *key; (key = gb_hash_map_next(&inventory->keys, &cursor)) != NULL;) {
        key->is_wanted = true;
    }
}

static int compact(const gb_allocator *allocator, gb_journal_file *file,
                   const gb_journal_delta *values, size_t value_count, bool keeps_keys,
                   bool *has_gap)
{
    int status =
        file->size > GB_JOURNAL_GAP_END_MAX ? -ENOSPC : gb_compact_recover(allocator, file);
    if (status != 0) {
        return status;
    }
    gb_inventory inventory;
    status = gb_inventory_take(&inventory, allocator, file, values, value_count);
    if (keeps_keys) {
        want_all_keys(&inventory);
    }
    mover m = {.allocator = allocator, .file = file, .gap = inventory.gap};
    if (status == 0 && m.gap.start == 0) {
        uint64_t start = find_large_gap(&inventory);
        m.gap.start = m.gap.end = start != 0 ? start : find_small_gap(&inventory);
    }
    if (status == 0 && m.gap.start != 0) {
        *has_gap = true;
        status = move_gap_to_end(&m, &inventory);
        status = status == 0 ? shorten(&inventory, m.gap.start) : status;
        file->size = status == 0 ? m.gap.start : file->size;
    }
    gb_inventory_deinit(&inventory);
    /* Also if there was nothing to move: an earlier call may have failed to sync this header. */
    if (status == 0 && *has_gap) {
        status = write_header(file, NULL);
        *has_gap = status != 0;
    }
    return status;
}

int gb_compact(const gb_allocator *allocator, gb_journal_file *file, const gb_journal_delta *values,
               size_t value_count, bool *has_gap)
{
    return compact(allocator, file, values, value_count, false, has_gap);
}

int gb_compact_replaced(const gb_allocator *allocator, gb_journal_file *file, bool *has_gap)
{
    return compact(allocator, file, NULL, 0, true, has_gap);
}
