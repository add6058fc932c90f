/* SPDX-License-Identifier: Apache-2.0 */
/* disk.h: reads the sizes of a data directory without letting a hung disk stop a scrape.
 *
 * A read runs on a thread that ends with it. Scrapes that overlap share one read, so a hung disk
 * holds one thread. Any thread may call these functions. */
#ifndef GB_TRANSPORT_METRICS_DISK_H
#define GB_TRANSPORT_METRICS_DISK_H

#include <stdbool.h>
#include <stdint.h>

typedef struct gb_disk_usage {
    bool is_known; /* otherwise the rest is zero */
    uint64_t journal_bytes;
    uint64_t shared_bytes; /* 0: there is no such file */
    uint64_t free_bytes;
    uint64_t total_bytes;
} gb_disk_usage;

typedef gb_disk_usage gb_disk_read(const char *directory);
/* Blocks for as long as the file system does. */
gb_disk_usage gb_disk_read_usage(const char *directory);

typedef struct gb_disk_reader gb_disk_reader;

/* Copies `directory`. NULL: out of memory. */
gb_disk_reader *gb_disk_reader_open(const char *directory, gb_disk_read *read);
/* Does not wait for a running read. NULL is allowed. */
void gb_disk_reader_close(gb_disk_reader *reader);
/* Starts a read unless one is running, and returns its number. */
uint64_t gb_disk_reader_begin(gb_disk_reader *reader);
/* The result of that read or a later one. It is unknown if none has ended by `deadline_ns`, a time
 * of uv_hrtime. */
gb_disk_usage gb_disk_reader_wait(gb_disk_reader *reader, uint64_t number, uint64_t deadline_ns);

#endif
