/* SPDX-License-Identifier: Apache-2.0 */
/* join.c: checks the arguments of gb_node_join_through. */
#include "platform/err_info.h"
#include "api/lists.h"
#include "node/joins.h"
#include "platform/alloc.h"

/* `endpoints` has as many places as `list`, and borrows its hosts. */
static gb_err read_join_addresses(gb_slice text, gb_endpoint_buffer *list, gb_endpoint *endpoints,
                                  gb_err_info *info)
{
    if (list->ports == NULL || list->hosts == NULL || endpoints == NULL) {
        return gb_err_info_set(info, GB_ENOMEM, 0, "%s", gb_strerror(GB_ENOMEM));
    }
    gb_err err = gb_endpoint_buffer_read(text, true, list, NULL, info);
    if (err != GB_OK) {
        return err;
    }
    if (list->count == 0) {
        return gb_err_info_set(info, GB_EINVAL, 0, "expected at least one address, found none");
    }
    for (uint32_t i = 0; i < list->count; i++) {
        endpoints[i] = (gb_endpoint){list->hosts[i], list->ports[i]};
    }
    return GB_OK;
}

gb_err gb_node_join_through(gb_node *node, const char *addresses, uint64_t timeout_us, uint64_t *id,
                            gb_err_info *info)
{
    gb_err_info_clear(info);
    if (node == NULL || addresses == NULL || id == NULL) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "join: the node, the addresses or the pointer for the id is NULL");
    }
    if (timeout_us == 0 || timeout_us > GB_CALL_TIMEOUT_MAX_US) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "join: the timeout must be from 1 microsecond to 24 hours");
    }
    const gb_allocator *allocator = gb_node_join_allocator(node);
    gb_slice text = gb_slice_from_str(addresses);
    gb_endpoint_buffer list = {.count_max = gb_endpoint_count_max(text)};
    list.ports = gb_realloc_array(allocator, NULL, list.count_max, sizeof *list.ports);
    list.hosts = gb_realloc_array(allocator, NULL, list.count_max, sizeof *list.hosts);
    gb_endpoint *endpoints = gb_realloc_array(allocator, NULL, list.count_max, sizeof *endpoints);
    gb_err err = read_join_addresses(text, &list, endpoints, info);
    if (err == GB_OK) {
        err = gb_node_start_join(node, endpoints, list.count, timeout_us, id, info);
    }
    gb_free(allocator, endpoints);
    gb_free(allocator, list.hosts);
    gb_free(allocator, list.ports);
    if (err != GB_OK) {
        gb_err_info_wrap(info, "join");
    }
    return err;
}
