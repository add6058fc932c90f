/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz_memory.h: the memory of one engine, which can run out and can be set back to a snapshot.
 * Each block comes from malloc, so that AddressSanitizer still checks it. */
#ifndef GB_FUZZ_MEMORY_H
#define GB_FUZZ_MEMORY_H

#include <goferbroke/alloc.h>

#include "platform/assert.h"
#include "platform/list.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#if __has_include(<sanitizer/asan_interface.h>)
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(base, size) ((void)0)
#define ASAN_UNPOISON_MEMORY_REGION(base, size) ((void)0)
#endif

typedef struct fuzz_block {
    gb_list_node node;
    size_t size;
    void *saved;   /* its bytes in the snapshot; NULL: it is newer */
    bool is_freed; /* only the snapshot keeps it */
    _Alignas(max_align_t) unsigned char bytes[];
} fuzz_block;

typedef struct fuzz_memory {
    gb_allocator allocator;
    gb_list blocks;
    uint32_t successes_left; /* before the failures begin */
    uint32_t failures_left;
} fuzz_memory;

static inline void *memory_malloc(void *user, size_t size)
{
    fuzz_memory *memory = user;
    if (memory->successes_left > 0) {
        memory->successes_left--;
    } else if (memory->failures_left > 0) {
        memory->failures_left--;
        return NULL;
    }
    fuzz_block *block = malloc(sizeof *block + size);
    GB_ASSERT(block != NULL);
    *block = (fuzz_block){.size = size};
    gb_list_node_init(&block->node);
    gb_list_push_back(&memory->blocks, &block->node);
    return block->bytes;
}

static inline void block_destroy(fuzz_block *block)
{
    gb_list_remove(&block->node);
    free(block);
}

static inline void memory_free(void *user, void *bytes)
{
    (void)user;
    if (bytes == NULL) {
        return;
    }
    fuzz_block *block = GB_CONTAINER_OF(bytes, fuzz_block, bytes);
    GB_ASSERT(!block->is_freed);
    if (block->saved == NULL) {
        block_destroy(block);
    } else {
        block->is_freed = true;
        ASAN_POISON_MEMORY_REGION(block->bytes, block->size);
    }
}

static inline void *memory_realloc(void *user, void *bytes, size_t size)
{
    void *moved = memory_malloc(user, size);
    if (moved != NULL && bytes != NULL) {
        size_t old_size = GB_CONTAINER_OF(bytes, fuzz_block, bytes)->size;
        memcpy(moved, bytes, old_size < size ? old_size : size);
        memory_free(user, bytes);
    }
    return moved;
}

static inline void memory_init(fuzz_memory *memory)
{
    *memory = (fuzz_memory){.allocator = {memory, memory_malloc, memory_realloc, memory_free}};
    gb_list_init(&memory->blocks);
}

/* `visit` may destroy its block. */
static inline void memory_visit(fuzz_memory *memory, void (*visit)(fuzz_block *block))
{
    for (gb_list_node *node = memory->blocks.head.next, *next; node != &memory->blocks.head;
         node = next) {
        next = node->next;
        visit(GB_CONTAINER_OF(node, fuzz_block, node));
    }
}

static inline void block_drop_snapshot(fuzz_block *block)
{
    free(block->saved);
    block->saved = NULL;
    if (block->is_freed) {
        block_destroy(block);
    }
}

static inline void block_save(fuzz_block *block)
{
    block->saved = malloc(block->size + 1);
    GB_ASSERT(block->saved != NULL);
    memcpy(block->saved, block->bytes, block->size);
}

static inline void block_restore(fuzz_block *block)
{
    if (block->saved == NULL) {
        block_destroy(block);
        return;
    }
    block->is_freed = false;
    ASAN_UNPOISON_MEMORY_REGION(block->bytes, block->size);
    memcpy(block->bytes, block->saved, block->size);
}

static inline void memory_save(fuzz_memory *memory)
{
    memory_visit(memory, block_drop_snapshot);
    memory_visit(memory, block_save);
}

static inline void memory_restore(fuzz_memory *memory)
{
    memory_visit(memory, block_restore);
}

/* Aborts if the engine has leaked a block. */
static inline void memory_deinit(fuzz_memory *memory)
{
    memory_visit(memory, block_drop_snapshot);
    GB_ASSERT(gb_list_is_empty(&memory->blocks));
}

#endif
