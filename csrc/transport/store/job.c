/* SPDX-License-Identifier: Apache-2.0 */
/* job.c: one write of the data directory, on the worker's thread or when the node closes. */
#include "transport/store/job.h"

#include "platform/alloc.h"
#include "transport/loop/os.h"
#include "transport/store/backlog.h"
#include "transport/store/compact.h"
#include "transport/loop/fork.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* Somebody has removed or replaced it: what is written there is lost. */
bool gb_store_journal_is_gone(const gb_store *store)
{
    struct stat at;
    return fstat(store->journal_fd, &at) == 0 && at.st_nlink == 0;
}

static bool is_out_of_room(int status)
{
    return gb_is_disk_full(status) || status == -EFBIG;
}

/* Without a seal, a later load cannot tell damage from a torn write, so failing is harmless. */
static void job_seal(gb_store *store, store_job *job)
{
    gb_buf seal;
    gb_buf_init(&seal, store->allocator, 64);
    gb_journal_append_seal(&seal, job->journal_size);
    if (seal.err == GB_OK && gb_write_all(store->journal_fd, gb_buf_slice(&seal)) == 0) {
        job->journal_size += seal.len;
    }
    gb_buf_deinit(&seal);
}

/* Removes an incomplete entry from the end of the journal. */
static int journal_truncate(const gb_store *store, uint64_t size)
{
    return ftruncate(store->journal_fd, (off_t)size) == 0 ? 0 : -errno;
}

/* Returns the size of the complete entries that an interrupted write left in the journal. */
static size_t job_written_size(const gb_store *store, const store_job *job)
{
    struct stat file;
    if (fstat(store->journal_fd, &file) != 0 || (uint64_t)file.st_size < job->journal_size) {
        return 0;
    }
    return gb_backlog_prefix(gb_buf_slice(&job->bytes), (uint64_t)file.st_size - job->journal_size);
}

/* Appends job->bytes and removes from it what reached the disk. If room runs out, that is nothing,
 * or with `keeps_part` the entries that fit. */
static int job_write_entries(gb_store *store, store_job *job, bool keeps_part)
{
    /* The previous attempt may have failed to remove a torn entry. Nothing may follow such bytes.
     */
    int status = journal_truncate(store, job->journal_size);
    if (status != 0) {
        return status;
    }
    status = gb_write_all(store->journal_fd, gb_buf_slice(&job->bytes));
    size_t size = status == 0 ? job->bytes.len : 0;
    if (keeps_part && is_out_of_room(status)) {
        size = job_written_size(store, job);
        size = journal_truncate(store, job->journal_size + size) == 0 ? size : 0;
    }
    if (size > 0 && gb_os_sync_data(store->journal_fd) != 0) {
        status = -errno;
        size = 0;
    }
    if (size > 0) {
        job->journal_size += size;
        gb_buf_consume(&job->bytes, size);
        job_seal(store, job);
    }
    int truncated = journal_truncate(store, job->journal_size);
    return status != 0 ? status : truncated;
}

static int job_append(gb_store *store, store_job *job)
{
    if (gb_store_journal_is_gone(store)) {
        return -ENOENT; /* then it is written anew, if there is still a directory */
    }
    if (job->bytes.len == 0) {
        return 0;
    }
    if (!job->is_retry) {
        int status = job_write_entries(store, job, false);
        if (!is_out_of_room(status)) {
            return status;
        }
    }
    gb_backlog_prioritize(&job->bytes);
    return job_write_entries(store, job, true);
}

/* Write through a buffer of 64 KiB. */
static int job_write_deltas(gb_store *store, store_job *job, int fd)
{
    gb_buf chunk;
    gb_buf_init(&chunk, store->allocator, GB_JOURNAL_BUFFER_MAX);
    gb_journal_append_header(&chunk);
    int status = 0;
    uint64_t size = 0;
    for (size_t i = 0; i < job->delta_count && status == 0; i++) {
        gb_journal_append_set(&chunk, job->deltas[i].record, job->deltas[i].expires_ms);
        if (chunk.len >= GB_CHUNK_SIZE && chunk.err == GB_OK) {
            size += chunk.len;
            status = gb_write_all(fd, gb_buf_slice(&chunk));
            gb_buf_truncate(&chunk, 0);
        }
    }
    gb_journal_append_seal(&chunk, size + chunk.len);
    if (chunk.err != GB_OK) {
        status = -ENOMEM;
    }
    if (status == 0) {
        job->journal_size = size + chunk.len;
        status = gb_write_all(fd, gb_buf_slice(&chunk));
    }
    gb_buf_deinit(&chunk);
    return status;
}

/* Others need the disk too: it is not filled to find out that there is no room. Some file systems,
 * in memory, state no size. */
static bool has_room(int dir, uint64_t size)
{
    struct statvfs disk;
    return fstatvfs(dir, &disk) != 0 || disk.f_blocks == 0 ||
           (uint64_t)disk.f_bavail * disk.f_frsize > size;
}

static int job_rewrite(gb_store *store, store_job *job)
{
    int dir = store->directory.fd;
    if (!has_room(dir, job->delta_size)) {
        return -ENOSPC;
    }
    int fd = gb_fd_open(dir, "journal.new", O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    int status = job_write_deltas(store, job, fd);
    if (status == 0 && gb_os_sync(fd) != 0) {
        status = -errno;
    }
    if (status == 0 && renameat(dir, "journal.new", dir, "journal") != 0) {
        status = -errno;
    }
    if (status != 0) {
        (void)gb_fd_close(fd);
        (void)unlinkat(dir, "journal.new", 0);
        job->journal_size = store->journal_size;
        return status;
    }
    job->new_fd = fd;
    return gb_os_sync(dir) == 0 ? 0 : -errno;
}

/* Opens the journal a second time, because `journal_fd` can only append. Returns it or -errno. */
static int journal_reopen(const gb_store *store)
{
    int fd = gb_fd_open(store->directory.fd, "journal", O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    if (gb_store_journal_is_gone(store)) {
        (void)gb_fd_close(fd);
        return -ENOENT;
    }
    return fd;
}

/* Shrinks the journal in place. Returns -ENOSPC if it has nothing to remove. */
static int job_compact(gb_store *store, store_job *job)
{
    const store_contents before = {job->journal_size, job->change_count, job->delta_count};
    const store_contents *tried = &store->incompressible;
    /* The retries on a full disk must not read the whole journal every second. */
    if (!store->has_gap && before.journal_size == tried->journal_size &&
        before.change_count == tried->change_count && before.value_count == tried->value_count) {
        return -ENOSPC;
    }
    int status = journal_truncate(store, job->journal_size);
    int fd = status == 0 ? journal_reopen(store) : status;
    if (fd < 0) {
        return fd;
    }
    bool had_gap = store->has_gap;
    gb_journal_file file = gb_journal_file_of(&fd, job->journal_size);
    status = gb_compact(store->allocator, &file, job->deltas, job->delta_count, &store->has_gap);
    (void)gb_fd_close(fd);
    job->journal_size = file.size;
    if (status == 0 && !had_gap && file.size == before.journal_size) {
        store->incompressible = before;
        return -ENOSPC;
    }
    if (status == 0) {
        job_seal(store, job);
        status = journal_truncate(store, job->journal_size);
    }
    return status;
}

/* Appends the changes that the backlog had no room for. */
static int job_catch_up(gb_store *store, store_job *job)
{
    int fd = journal_reopen(store);
    if (fd < 0) {
        return fd;
    }
    const gb_journal_file file = gb_journal_file_of(&fd, job->journal_size);
    gb_inventory inventory;
    int status =
        gb_inventory_take(&inventory, store->allocator, &file, job->deltas, job->delta_count);
    if (status == 0) {
        status = gb_inventory_add_missing(&inventory, &job->bytes);
    }
    gb_inventory_deinit(&inventory);
    (void)gb_fd_close(fd);
    int appended = job_append(store, job);
    job->has_caught_up = status == 0 && appended == 0;
    /* After -ENOBUFS the next job continues, and until then the full disk remains the cause. */
    return appended != 0 ? appended : status == -ENOBUFS ? -ENOSPC : status;
}

static int job_write_small_files(gb_store *store, const store_job *job)
{
    int status = 0;
    /* The ids come first, because addresses without them are trusted like configured seeds. */
    if (job->ids.len > 0) {
        status = gb_directory_write(&store->directory, "cluster-id", gb_buf_slice(&job->ids));
    }
    if (job->addresses.len > 0 && status == 0) {
        status = gb_directory_write(&store->directory, "addresses", gb_buf_slice(&job->addresses));
    }
    return status;
}

/* Writes to the present journal, since there is no new one. `rewrite_status` says why not. */
static void job_write_in_place(gb_store *store, store_job *job, int rewrite_status)
{
    int status = store->has_gap && job->is_rewrite ? job_compact(store, job) : 0;
    if (store->has_gap) {
        job->status = status != 0 ? status : rewrite_status;
        job->addresses_status = job_write_small_files(store, job);
        return;
    }
    bool is_tight = gb_is_disk_full(rewrite_status);
    do {
        /* What was said lately fits where a whole journal does not. */
        job->status = job_append(store, job);
        if (job->status == 0 && job->was_behind) {
            job->status = is_tight ? job_catch_up(store, job) : rewrite_status;
        }
        job->addresses_status = job_write_small_files(store, job);
        /* Each further round follows a compaction that has made the journal smaller. */
    } while (is_tight && (gb_is_disk_full(job->status) || gb_is_disk_full(job->addresses_status)) &&
             job_compact(store, job) == 0);
    job->needs_rewrite =
        !job->wants_rewrite && (job->status == -ENOENT || gb_is_disk_full(job->status));
}

void gb_store_job_run(void *user)
{
    gb_store *store = user;
    store_job *job = &store->job;
    job->status = job->is_rewrite ? job_rewrite(store, job) : -ENOMEM;
    if (job->new_fd >= 0) {
        store->has_gap = false;
        job->addresses_status = job_write_small_files(store, job);
    } else {
        job_write_in_place(store, job, job->status);
    }
}

static void snapshot_add(store_job *job, gb_record *record, gb_time_us now, uint64_t now_ms)
{
    uint64_t expires_ms = 0;
    if (gb_record_ttl_ms(record) != 0) {
        uint64_t left_us =
            gb_record_expires_us(record) > now ? gb_record_expires_us(record) - now : 0;
        expires_ms = now_ms + left_us / 1000 + 1;
    }
    job->deltas[job->delta_count] = (gb_journal_delta){gb_record_ref(record), expires_ms};
    job->delta_count++;
    job->delta_size += gb_journal_entry_size(record);
}

/* The newest of all live user deltas of self, referenced; those that wait for a version included.
 */
static gb_err store_snapshot(gb_store *store, store_job *job)
{
    const gb_participant *self =
        gb_map_find(store->map, gb_slice_make(store->name, store->name_size));
    size_t count = (self == NULL ? 0 : self->key_count) + gb_map_waiting_count(store->map);
    job->delta_count = 0;
    job->deltas = gb_alloc_array(store->allocator, count + 1, sizeof *job->deltas);
    if (job->deltas == NULL) {
        return GB_ENOMEM;
    }
    gb_time_us now = gb_now();
    uint64_t now_ms = wall_ms();
    gb_record *record = self == NULL ? NULL : gb_map_first(self, GB_LANE_USER);
    for (; record != NULL; record = record->newer) {
        bool is_outdated = gb_map_waiting_get(store->map, GB_LANE_USER, gb_record_group(record),
                                              gb_record_key(record)) != NULL;
        if (!is_outdated && !gb_record_is_tombstone(record)) {
            snapshot_add(job, record, now, now_ms);
        }
    }
    for (record = gb_map_waiting_first(store->map); record != NULL; record = record->newer) {
        if (gb_map_waiting_lane(record) == GB_LANE_USER && !gb_record_is_tombstone(record)) {
            snapshot_add(job, record, now, now_ms);
        }
    }
    GB_ASSERT(job->delta_count <= count);
    return GB_OK;
}

/* Is the journal to be written anew? Before the loop has it there is no map to write from. */
static bool store_wants_rewrite(const gb_store *store)
{
    return store->map != NULL &&
           (store->is_behind || store->has_gap || store->journal_size >= store->compact_at);
}

bool gb_store_has_work(const gb_store *store)
{
    return store_wants_rewrite(store) || store->buffer.len > 0 || store->new_addresses.len > 0 ||
           store->are_ids_unwritten || store->is_sync_due;
}

/* Give the job what waits. */
void gb_store_job_prepare(gb_store *store)
{
    store_job *job = &store->job;
    memset(job, 0, sizeof *job);
    job->new_fd = -1;
    job->journal_size = store->journal_size;
    job->wants_rewrite = store_wants_rewrite(store);
    job->is_rewrite = job->wants_rewrite && store_snapshot(store, job) == GB_OK;
    job->change_count = store->change_count;
    job->is_retry = atomic_load(&store->status) != 0;
    job->is_sync = store->is_sync_due;
    store->is_sync_due = false;
    job->was_behind = store->is_behind;
    store->is_behind = false;
    job->bytes = store->buffer;
    gb_buf_init(&store->buffer, store->allocator, GB_JOURNAL_BUFFER_MAX);
    gb_buf_init(&job->ids, store->allocator, SMALL_FILE_SIZE_MAX);
    if (store->are_ids_unwritten) {
        gb_ids_file_encode(&job->ids, &store->ids);
        store->are_ids_unwritten = job->ids.err != GB_OK;
        gb_buf_truncate(&job->ids, store->are_ids_unwritten ? 0 : job->ids.len);
    }
    job->addresses = store->new_addresses;
    gb_buf_init(&store->new_addresses, store->allocator, SMALL_FILE_SIZE_MAX);
}

/* What was not written comes before what came since. */
static void store_take_back(gb_store *store, store_job *job)
{
    gb_buf since = store->buffer;
    gb_buf_init(&store->buffer, store->allocator, GB_JOURNAL_BUFFER_MAX);
    bool is_complete =
        gb_backlog_add_entries(&store->buffer, gb_buf_slice(&job->bytes), &store->omitted);
    is_complete = gb_backlog_add_entries(&store->buffer, gb_buf_slice(&since), &store->omitted) &&
                  is_complete;
    store->is_behind = store->is_behind || !is_complete;
    gb_buf_deinit(&since);
}

bool gb_store_unwritten(const gb_store *store, int status, gb_key_filter *out)
{
    if (!is_out_of_room(status)) {
        return false;
    }
    *out = store->omitted;
    gb_slice entries = gb_buf_slice(&store->buffer);
    for (gb_journal_entry entry; gb_journal_next_entry(&entries, &entry);) {
        gb_key_filter_add(out, entry.group, entry.key);
    }
    return true;
}

void gb_store_job_finish(gb_store *store)
{
    store_job *job = &store->job;
    store->journal_size = job->journal_size;
    if (job->new_fd >= 0) {
        (void)gb_fd_close(store->journal_fd);
        store->journal_fd = job->new_fd;
        store_plan_compaction(store, store->journal_size);
        /* After a crash the former one might be there. */
        store->is_behind = store->is_behind || job->status != 0;
        if (job->status != 0) {
            gb_key_filter_add_all(&store->omitted);
        } else if (!store->is_behind) {
            store->omitted = (gb_key_filter){0};
        }
    } else if (job->status != 0) {
        store->is_behind = store->is_behind || job->was_behind;
        store_take_back(store, job);
        store->compact_at = 0; /* written anew it may take less */
    } else if (gb_is_disk_full(job->addresses_status)) {
        store->compact_at = 0; /* a smaller journal would make room for them */
    } else if (job->is_rewrite) {
        store->compact_at = store->journal_size + store->journal_size / 2; /* no room for it now */
    }
    if (job->has_caught_up && job->status == 0 && !store->is_behind) {
        store->omitted = (gb_key_filter){0};
    }
    if (job->addresses_status != 0 && store->new_addresses.len == 0) {
        gb_buf none = store->new_addresses;
        store->new_addresses = job->addresses;
        job->addresses = none;
    }
    for (size_t i = 0; i < job->delta_count; i++) {
        gb_record_release(store->allocator, job->deltas[i].record);
    }
    gb_free(store->allocator, job->deltas);
    gb_buf_deinit(&job->bytes);
    if (job->addresses_status != 0 && job->ids.len > 0) {
        store->are_ids_unwritten = true;
    }
    gb_buf_deinit(&job->ids);
    gb_buf_deinit(&job->addresses);
    job->deltas = NULL;
    job->delta_count = 0;
}
