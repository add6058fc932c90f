/* SPDX-License-Identifier: Apache-2.0 */
/* seed_list.h: reads the addresses that a seed file or a seed command lists.
 *
 * One wrong word fails the whole list, because the text may be an error message or a partly written
 * file. `info` then says why, without naming the source, and `out` is undefined. */
#ifndef GB_TRANSPORT_NET_SEED_LIST_H
#define GB_TRANSPORT_NET_SEED_LIST_H

#include "net/endpoint_text.h"

#define GB_SEED_FILES_MAX 8

/* The paths of a node's seed files, one after the other, each with its NUL. */
typedef struct gb_seed_paths {
    uint32_t count;
    char text[4096 + GB_SEED_FILES_MAX];
} gb_seed_paths;

/* Gives the first GB_SEEDS_MAX different addresses, and at least one. Errors: GB_EINVAL. */
gb_err gb_seed_list_parse(gb_slice text, gb_endpoint_list *out, gb_err_info *info);
/* The same for a file. It waits for the disk. Further errors: GB_EIO, GB_ENOMEM. */
gb_err gb_seed_list_read(const gb_allocator *allocator, const char *path, gb_endpoint_list *out,
                         gb_err_info *info);

#endif
