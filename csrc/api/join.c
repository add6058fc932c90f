/* SPDX-License-Identifier: Apache-2.0 */
/* join.c: checks the arguments of gb_node_join_through. */
#include "platform/err_info.h"
#include "api/lists.h"
#include "node/joins.h"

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
    gb_endpoint_list list;
    gb_err err = gb_endpoint_list_read(gb_slice_from_str(addresses), true, &list, NULL, info);
    if (err == GB_OK && list.count == 0) {
        err = gb_err_info_set(info, GB_EINVAL, 0, "expected at least one address, found none");
    }
    if (err == GB_OK) {
        err = gb_node_start_join(node, &list, timeout_us, id, info);
    }
    if (err != GB_OK) {
        gb_err_info_wrap(info, "join");
    }
    return err;
}
