/* SPDX-License-Identifier: Apache-2.0 */
/* disk.c: reads the sizes of a data directory on a thread of its own. */
#include "monitor/metrics/disk.h"

#include "platform/alloc.h"
#include "runtime/loop/loop.h"
#include "store/journal.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

/* A hung read can outlive the node and the host's allocator, so this uses the default one. */
struct gb_disk_reader {
    gb_disk_read *read;
    pthread_mutex_t mutex;
    uv_cond_t ended;
    bool is_reading;
    bool is_closed; /* the thread frees the reader */
    uint64_t ended_count;
    gb_disk_usage usage;
    char directory[];
};

static bool read_size(const char *directory, gb_journal_kind kind, uint64_t *out)
{
    char path[PATH_MAX];
    int size = snprintf(path, sizeof path, "%s/%s", directory, gb_journal_name(kind));
    struct stat file;
    bool is_known = size >= 0 && (size_t)size < sizeof path && stat(path, &file) == 0;
    *out = is_known ? (uint64_t)file.st_size : 0;
    return is_known;
}

gb_disk_usage gb_disk_read_usage(const char *directory)
{
    uint64_t journal_bytes;
    uint64_t shared_bytes;
    struct statvfs system;
    if (!read_size(directory, GB_JOURNAL_OWN, &journal_bytes) || statvfs(directory, &system) != 0) {
        return (gb_disk_usage){0};
    }
    (void)read_size(directory, GB_JOURNAL_SHARED, &shared_bytes);
    return (gb_disk_usage){.is_known = true,
                           .journal_bytes = journal_bytes,
                           .shared_bytes = shared_bytes,
                           .free_bytes = (uint64_t)system.f_bavail * system.f_frsize,
                           .total_bytes = (uint64_t)system.f_blocks * system.f_frsize};
}

gb_disk_reader *gb_disk_reader_open(const char *directory, gb_disk_read *read)
{
    size_t size = strlen(directory) + 1;
    gb_disk_reader *reader = gb_alloc_zeroed(gb_allocator_default(), sizeof *reader + size);
    if (reader == NULL || uv_cond_init(&reader->ended) != 0) {
        gb_free(gb_allocator_default(), reader);
        return NULL;
    }
    (void)pthread_mutex_init(&reader->mutex, NULL);
    reader->read = read;
    memcpy(reader->directory, directory, size);
    return reader;
}

static void unlock_and_free_if_unused(gb_disk_reader *reader)
{
    bool is_unused = reader->is_closed && !reader->is_reading;
    (void)pthread_mutex_unlock(&reader->mutex);
    if (is_unused) {
        uv_cond_destroy(&reader->ended);
        (void)pthread_mutex_destroy(&reader->mutex);
        gb_free(gb_allocator_default(), reader);
    }
}

void gb_disk_reader_close(gb_disk_reader *reader)
{
    if (reader != NULL) {
        (void)pthread_mutex_lock(&reader->mutex);
        reader->is_closed = true;
        unlock_and_free_if_unused(reader);
    }
}

static void end_read(gb_disk_reader *reader, gb_disk_usage usage)
{
    reader->usage = usage;
    reader->is_reading = false;
    reader->ended_count++;
    uv_cond_broadcast(&reader->ended);
}

static void *run_read(void *user)
{
    gb_disk_reader *reader = user;
    gb_disk_usage usage = reader->read(reader->directory);
    (void)pthread_mutex_lock(&reader->mutex);
    end_read(reader, usage);
    unlock_and_free_if_unused(reader);
    return NULL;
}

uint64_t gb_disk_reader_begin(gb_disk_reader *reader)
{
    (void)pthread_mutex_lock(&reader->mutex);
    uint64_t number = reader->ended_count + 1;
    if (!reader->is_reading) {
        reader->is_reading = true;
        pthread_t thread;
        if (gb_thread_start(&thread, run_read, reader) == 0) {
            (void)pthread_detach(thread);
        } else {
            end_read(reader, (gb_disk_usage){0});
        }
    }
    (void)pthread_mutex_unlock(&reader->mutex);
    return number;
}

gb_disk_usage gb_disk_reader_wait(gb_disk_reader *reader, uint64_t number, uint64_t deadline_ns)
{
    (void)pthread_mutex_lock(&reader->mutex);
    for (uint64_t now; reader->ended_count < number && (now = uv_hrtime()) < deadline_ns;) {
        (void)uv_cond_timedwait(&reader->ended, &reader->mutex, deadline_ns - now);
    }
    gb_disk_usage usage = reader->ended_count < number ? (gb_disk_usage){0} : reader->usage;
    (void)pthread_mutex_unlock(&reader->mutex);
    return usage;
}
