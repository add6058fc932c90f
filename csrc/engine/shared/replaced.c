/* SPDX-License-Identifier: Apache-2.0 */
/* replaced.c: see replaced.h. */
#include "engine/shared/replaced.h"

#include <stdlib.h>
#include <string.h>

#define REPLACED_MAX 16384u

typedef struct replaced_write {
    uint64_t stamp;
    uint64_t process;
    uint32_t number;
    uint32_t key_hash;
} replaced_write;

_Static_assert(sizeof(replaced_write) == 24, "memcmp must find no padding");

static replaced_write describe_replaced(const gb_write *write, uint32_t key_hash)
{
    return (replaced_write){write->stamp, write->id.process, write->id.number, key_hash};
}

static int compare_replaced(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(replaced_write));
}

static void init_replaced_list(gb_buf *list, const gb_allocator *allocator)
{
    gb_buf_init(list, allocator, REPLACED_MAX * sizeof(replaced_write));
}

static void clear_replaced_list(gb_buf *list)
{
    const gb_allocator *allocator = list->allocator;
    gb_buf_deinit(list);
    init_replaced_list(list, allocator);
}

void gb_replaced_init(gb_replaced *replaced, const gb_allocator *allocator)
{
    init_replaced_list(&replaced->unconfirmed, allocator);
    init_replaced_list(&replaced->doubted, allocator);
}

void gb_replaced_deinit(gb_replaced *replaced)
{
    gb_buf_deinit(&replaced->unconfirmed);
    gb_buf_deinit(&replaced->doubted);
}

void gb_replaced_add(gb_replaced *replaced, const gb_write *write, uint32_t key_hash)
{
    const replaced_write item = describe_replaced(write, key_hash);
    gb_buf_append(&replaced->unconfirmed, &item, sizeof item);
    replaced->unconfirmed.err = GB_OK;
}

void gb_replaced_confirm(gb_replaced *replaced, gb_write_id last)
{
    replaced_write *items = (replaced_write *)(void *)replaced->unconfirmed.base;
    size_t kept = 0;
    for (size_t i = 0; i < replaced->unconfirmed.len / sizeof *items; i++) {
        if (items[i].process == last.process && items[i].number > last.number) {
            items[kept++] = items[i];
        }
    }
    if (kept == 0) {
        clear_replaced_list(&replaced->unconfirmed);
    } else {
        gb_buf_truncate(&replaced->unconfirmed, kept * sizeof *items);
    }
}

void gb_replaced_doubt(gb_replaced *replaced)
{
    gb_buf *doubted = &replaced->doubted;
    if (replaced->unconfirmed.len == 0) {
        return;
    }
    gb_buf_append_slice(&replaced->unconfirmed, gb_buf_slice(doubted)); /* all or none */
    gb_buf_deinit(doubted);
    *doubted = replaced->unconfirmed;
    init_replaced_list(&replaced->unconfirmed, doubted->allocator);
    qsort(doubted->base, doubted->len / sizeof(replaced_write), sizeof(replaced_write),
          compare_replaced);
}

bool gb_replaced_is_doubted(const gb_replaced *replaced, const gb_write *write, uint32_t key_hash)
{
    const replaced_write wanted = describe_replaced(write, key_hash);
    size_t count = replaced->doubted.len / sizeof wanted;
    return count > 0 &&
           bsearch(&wanted, replaced->doubted.base, count, sizeof wanted, compare_replaced) != NULL;
}
