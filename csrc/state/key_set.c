/* SPDX-License-Identifier: Apache-2.0 */
/* key_set.c: see key_set.h. A change rewrites one block. */
#include "state/key_set.h"

#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/buf.h"

/* A seek decodes half a block and a change all of it, but each block stores one name in full. */
#define KEY_BLOCK_NAMES_MAX 32u

/* A name is its group followed by its key. The bytes that are not repeated follow the header. */
typedef struct key_header {
    uint16_t key_size;
    uint8_t group_size;
    uint8_t repeated_size; /* 0 for the first name of a block */
} key_header;

struct gb_key_block {
    uint32_t size;
    uint32_t name_count;
    uint8_t bytes[];
};

/* ---- Reading --------------------------------------------------------------------------------- */

static gb_key_name key_name_at(const uint8_t *bytes, key_header header)
{
    return (gb_key_name){gb_slice_make(bytes, header.group_size),
                         gb_slice_make(bytes + header.group_size, header.key_size)};
}

/* Puts the cursor before the block in which `name` belongs. */
static void key_set_find_block(const gb_key_set *set, gb_key_name name, gb_key_cursor *cursor)
{
    size_t low = 0;
    for (size_t high = set->block_count; high - low > 1;) {
        size_t middle = low + (high - low) / 2;
        const uint8_t *first = set->blocks[middle]->bytes;
        key_header header;
        memcpy(&header, first, sizeof header);
        if (gb_key_name_compare(key_name_at(first + sizeof header, header), name) <= 0) {
            low = middle;
        } else {
            high = middle;
        }
    }
    cursor->set = set;
    cursor->block_index = low;
    cursor->offset = 0;
}

bool gb_key_set_next(gb_key_cursor *cursor)
{
    if (cursor->block_index == cursor->set->block_count) {
        return false;
    }
    const gb_key_block *block = cursor->set->blocks[cursor->block_index];
    const uint8_t *at = block->bytes + cursor->offset;
    key_header header;
    memcpy(&header, at, sizeof header);
    size_t added_size = (size_t)header.group_size + header.key_size - header.repeated_size;
    memcpy(cursor->bytes + header.repeated_size, at + sizeof header, added_size);
    cursor->name = key_name_at(cursor->bytes, header);
    cursor->offset += sizeof header + added_size;
    GB_ASSERT(cursor->offset <= block->size);
    if (cursor->offset == block->size) {
        cursor->block_index++;
        cursor->offset = 0;
    }
    return true;
}

bool gb_key_set_seek(const gb_key_set *set, gb_key_name from, gb_key_cursor *cursor)
{
    key_set_find_block(set, from, cursor);
    while (gb_key_set_next(cursor)) {
        if (gb_key_name_compare(cursor->name, from) >= 0) {
            return true;
        }
    }
    return false;
}

/* ---- Writing --------------------------------------------------------------------------------- */

void gb_key_set_clear(gb_key_set *set)
{
    for (size_t i = 0; i < set->block_count; i++) {
        gb_free(set->allocator, set->blocks[i]);
    }
    gb_free(set->allocator, set->blocks);
    *set = (gb_key_set){.allocator = set->allocator};
}

/* Makes room for one more block. */
static bool key_set_reserve(gb_key_set *set)
{
    if (set->block_count < set->block_capacity) {
        return true;
    }
    size_t capacity = set->block_capacity + set->block_capacity / 2 + 2;
    gb_key_block **blocks =
        gb_realloc_array(set->allocator, set->blocks, capacity, sizeof(gb_key_block *));
    if (blocks == NULL) {
        return false;
    }
    set->blocks = blocks;
    set->block_capacity = capacity;
    return true;
}

/* Appends ascending names to an empty set. */
typedef struct key_writer {
    gb_key_set *set;
    gb_buf block; /* its sticky error is the writer's */
    uint32_t name_count;
    uint32_t name_count_max;
    size_t previous_size;
    uint8_t previous[UINT8_MAX];
} key_writer;

static void key_writer_init(key_writer *writer, gb_key_set *set, uint32_t name_count_max)
{
    GB_ASSERT(set->block_count == 0);
    *writer = (key_writer){.set = set, .name_count_max = name_count_max};
    gb_buf_init(&writer->block, set->allocator, UINT32_MAX);
}

static void key_writer_end_block(key_writer *writer)
{
    if (writer->name_count == 0 || writer->block.err != GB_OK) {
        return;
    }
    gb_key_set *set = writer->set;
    gb_key_block *block =
        key_set_reserve(set) ? gb_alloc(set->allocator, sizeof *block + writer->block.len) : NULL;
    if (block == NULL) {
        writer->block.err = GB_ENOMEM;
        return;
    }
    block->size = (uint32_t)writer->block.len;
    block->name_count = writer->name_count;
    memcpy(block->bytes, writer->block.base, block->size);
    set->blocks[set->block_count++] = block;
    gb_buf_truncate(&writer->block, 0);
    writer->name_count = 0;
    writer->previous_size = 0;
}

static void key_writer_add(key_writer *writer, gb_key_name name)
{
    GB_ASSERT(name.group.len <= GB_GROUP_SIZE_MAX && name.key.len <= GB_KEY_SIZE_MAX);
    uint8_t bytes[GB_GROUP_SIZE_MAX + GB_KEY_SIZE_MAX];
    memcpy(bytes, name.group.base, name.group.len);
    memcpy(bytes + name.group.len, name.key.base, name.key.len);
    size_t size = name.group.len + name.key.len;
    size_t same = 0;
    while (same < size && same < writer->previous_size && bytes[same] == writer->previous[same]) {
        same++;
    }
    const key_header header = {(uint16_t)name.key.len, (uint8_t)name.group.len, (uint8_t)same};
    gb_buf_append(&writer->block, &header, sizeof header);
    gb_buf_append(&writer->block, bytes + same, size - same);
    writer->previous_size = size < sizeof writer->previous ? size : sizeof writer->previous;
    memcpy(writer->previous, bytes, writer->previous_size);
    if (++writer->name_count == writer->name_count_max) {
        key_writer_end_block(writer);
    }
}

/* After an error, the set is empty again. */
static gb_err key_writer_finish(key_writer *writer)
{
    key_writer_end_block(writer);
    gb_err err = writer->block.err;
    gb_buf_deinit(&writer->block);
    if (err != GB_OK) {
        gb_key_set_clear(writer->set);
    }
    return err;
}

gb_err gb_key_set_fill(gb_key_set *set, gb_record *const *records, size_t count)
{
    key_writer writer;
    key_writer_init(&writer, set, KEY_BLOCK_NAMES_MAX);
    for (size_t i = 0; i < count; i++) {
        key_writer_add(&writer, gb_key_name_of(records[i]));
    }
    return key_writer_finish(&writer);
}

/* Takes the blocks of `fresh`. They replace the one at `index`, unless the set is empty. */
static void key_set_splice(gb_key_set *set, size_t index, gb_key_set *fresh)
{
    size_t following_count = 0;
    if (set->block_count > 0) {
        gb_free(set->allocator, set->blocks[index]);
        following_count = set->block_count - index - 1;
    }
    set->block_count = index + fresh->block_count + following_count;
    GB_ASSERT(set->block_count <= set->block_capacity);
    if (fresh->block_count != 1) {
        memmove(set->blocks + index + fresh->block_count, set->blocks + index + 1,
                following_count * sizeof(gb_key_block *));
    }
    for (size_t i = 0; i < fresh->block_count; i++) {
        set->blocks[index + i] = fresh->blocks[i];
    }
    gb_free(set->allocator, fresh->blocks);
}

gb_err gb_key_set_put(gb_key_set *set, gb_key_name name, bool is_present)
{
    if (!key_set_reserve(set)) {
        return GB_ENOMEM;
    }
    gb_key_cursor cursor;
    key_set_find_block(set, name, &cursor);
    size_t index = cursor.block_index;
    bool is_split =
        is_present && set->block_count > 0 && set->blocks[index]->name_count == KEY_BLOCK_NAMES_MAX;
    gb_key_set fresh = {.allocator = set->allocator};
    key_writer writer;
    key_writer_init(&writer, &fresh, is_split ? KEY_BLOCK_NAMES_MAX / 2 + 1 : KEY_BLOCK_NAMES_MAX);
    bool is_due = is_present;
    while (cursor.block_index == index && gb_key_set_next(&cursor)) {
        int order = gb_key_name_compare(cursor.name, name);
        if (is_due && order >= 0) {
            key_writer_add(&writer, name);
            is_due = false;
        }
        if (order != 0) {
            key_writer_add(&writer, cursor.name);
        }
    }
    if (is_due) {
        key_writer_add(&writer, name);
    }
    gb_err err = key_writer_finish(&writer);
    if (err == GB_OK) {
        key_set_splice(set, index, &fresh);
    }
    return err;
}
