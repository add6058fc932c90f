/* SPDX-License-Identifier: Apache-2.0 */
/* memory_limit.h: how much memory this process may use. */
#ifndef GB_RUNTIME_MEMORY_LIMIT_H
#define GB_RUNTIME_MEMORY_LIMIT_H

#include <stdint.h>

/* In bytes. UINT64_MAX: unknown, or unlimited. */
typedef struct gb_memory_limit {
    uint64_t machine;
    uint64_t process; /* the tightest of its control groups, RLIMIT_DATA and RLIMIT_AS */
} gb_memory_limit;

/* Reads a few files of the kernel, and never waits for a disk. */
gb_memory_limit gb_memory_limit_read(void);

#endif
