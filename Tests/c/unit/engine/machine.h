/* SPDX-License-Identifier: Apache-2.0 */
/* machine.h: the memory of one engine, which can be set back like that of a virtual machine. */
#ifndef GB_TEST_MACHINE_H
#define GB_TEST_MACHINE_H

#include <goferbroke/alloc.h>

#include "platform/assert.h"

#include <stdlib.h>
#include <string.h>

#define MACHINE_SIZE ((size_t)256 << 20)
/* Each block has its size in a header of so many bytes. */
#define MACHINE_ALIGNMENT ((size_t)16)

/* It never reuses a block, so the used part of `memory` is the whole state. */
typedef struct machine {
    gb_allocator allocator;
    unsigned char *memory;
    size_t used;
    unsigned char *snapshot;
    size_t snapshot_size;
} machine;

static inline void *machine_malloc(void *user, size_t size)
{
    machine *m = user;
    unsigned char *header = m->memory + m->used;
    m->used += (size / MACHINE_ALIGNMENT + 2) * MACHINE_ALIGNMENT;
    GB_ASSERT(m->used <= MACHINE_SIZE);
    memcpy(header, &size, sizeof size);
    return header + MACHINE_ALIGNMENT;
}

static inline void *machine_realloc(void *user, void *block, size_t size)
{
    void *moved = machine_malloc(user, size);
    if (block != NULL) {
        size_t old_size;
        memcpy(&old_size, (unsigned char *)block - MACHINE_ALIGNMENT, sizeof old_size);
        memcpy(moved, block, old_size < size ? old_size : size);
    }
    return moved;
}

static inline void machine_free(void *user, void *block)
{
    (void)user;
    (void)block;
}

static inline void machine_init(machine *m)
{
    *m = (machine){.allocator = {m, machine_malloc, machine_realloc, machine_free},
                   .memory = malloc(MACHINE_SIZE)};
    GB_ASSERT(m->memory != NULL);
}

static inline void machine_deinit(machine *m)
{
    free(m->memory);
    free(m->snapshot);
}

static inline void machine_save(machine *m)
{
    free(m->snapshot);
    m->snapshot = malloc(m->used);
    GB_ASSERT(m->snapshot != NULL);
    memcpy(m->snapshot, m->memory, m->used);
    m->snapshot_size = m->used;
}

static inline void machine_restore(machine *m)
{
    memcpy(m->memory, m->snapshot, m->snapshot_size);
    m->used = m->snapshot_size;
}

#endif
