/* SPDX-License-Identifier: Apache-2.0 */
/* lists.h: reads address lists and tags, in the forms of docs/reference/CONFIGURATION.md.
 *
 * Errors: GB_EINVAL. `info` then says what was expected, without naming the key. */
#ifndef GB_TRANSPORT_API_LISTS_H
#define GB_TRANSPORT_API_LISTS_H

#include "net/seed_list.h"

typedef struct gb_tag_list {
    uint32_t count;
    char keys[GB_TAGS_MAX][GB_TAG_KEY_SIZE_MAX + 1];
    char values[GB_TAGS_MAX][GB_TAG_VALUE_SIZE_MAX + 1];
} gb_tag_list;

/* Only seeds may leave out the port or name SRV records. `file=PATH` items go to `files`, and are
 * refused if that is NULL. On an error both results are undefined. */
gb_err gb_endpoint_list_read(gb_slice text, bool are_seeds, gb_endpoint_list *out,
                             gb_seed_paths *files, gb_err_info *info);

/* Addresses in the caller's arrays, which have `count_max` places. */
typedef struct gb_endpoint_buffer {
    uint32_t count;
    uint32_t count_max;
    uint16_t *ports;
    char (*hosts)[GB_HOST_SIZE_MAX + 1];
} gb_endpoint_buffer;

/* A number of places that is enough for the addresses in `text`, and at least 1. */
uint32_t gb_endpoint_count_max(gb_slice text);
/* As gb_endpoint_list_read, for a list of any length. */
gb_err gb_endpoint_buffer_read(gb_slice text, bool are_seeds, gb_endpoint_buffer *out,
                               gb_seed_paths *files, gb_err_info *info);

/* Adds or replaces a tag. On an error the list is unchanged. */
gb_err gb_tag_list_set(gb_tag_list *list, gb_slice key, gb_slice value, gb_err_info *info);
/* Reads `role=api,"ports=80,443"`. On an error `out` is undefined. */
gb_err gb_tag_list_read(gb_slice text, gb_tag_list *out, gb_err_info *info);

#endif
