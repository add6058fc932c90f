/* SPDX-License-Identifier: Apache-2.0 */
/* lists.h: reads hosts, address lists and tags, in the forms of docs/CONFIGURATION.md.
 *
 * Errors: GB_EINVAL. `info` then says what was expected, without naming the key. */
#ifndef GB_TRANSPORT_API_LISTS_H
#define GB_TRANSPORT_API_LISTS_H

#include <goferbroke/node.h>

/* The port of a node, and of a seed, for which none is given. */
#define GB_PORT_DEFAULT 8081

typedef struct gb_endpoint_list {
    uint32_t count;
    uint16_t ports[GB_SEEDS_MAX];
    char hosts[GB_SEEDS_MAX][GB_HOST_SIZE_MAX + 1];
} gb_endpoint_list;

typedef struct gb_tag_list {
    uint32_t count;
    char keys[GB_TAGS_MAX][GB_TAG_KEY_SIZE_MAX + 1];
    char values[GB_TAGS_MAX][GB_TAG_VALUE_SIZE_MAX + 1];
} gb_tag_list;

/* Checks a host without a port, and drops the brackets of an IPv6 address. */
bool gb_host_read(gb_slice *text);

/* Only seeds may leave out the port or name SRV records. On an error `out` is undefined. */
gb_err gb_endpoint_list_read(gb_slice text, bool are_seeds, gb_endpoint_list *out,
                             gb_err_info *info);

/* Adds or replaces a tag. On an error the list is unchanged. */
gb_err gb_tag_list_set(gb_tag_list *list, gb_slice key, gb_slice value, gb_err_info *info);
/* Reads `role=api,"ports=80,443"`. On an error `out` is undefined. */
gb_err gb_tag_list_read(gb_slice text, gb_tag_list *out, gb_err_info *info);

#endif
