/* SPDX-License-Identifier: Apache-2.0 */
/* start_check.c: tries the steps of a start that a running node would block. */
#include "net/address.h"
#include "net/listen_host.h"
#include "store/store.h"

#include <goferbroke_bridge.h>

#include <stdio.h>

gb_err gb_bridge_check_store(const char *path, const char *cluster, const char *name,
                             gb_err_info *info)
{
    return gb_store_check(path, gb_slice_from_str(cluster), gb_slice_from_str(name), info);
}

gb_err gb_bridge_choose_host(const char *host, char *out, size_t size, gb_err_info *info)
{
    gb_ip_text chosen;
    gb_err err = gb_listen_host_choose(host, &chosen, info);
    (void)snprintf(out, size, "%s", chosen.text);
    return err;
}

void gb_bridge_interfaces_hint(char *out, size_t size)
{
    gb_interfaces_hint(out, size);
}

gb_err gb_bridge_check_bind(const char *host, uint16_t port, bool is_udp, char *out, size_t size,
                            gb_err_info *info)
{
    struct sockaddr_storage tried = {0};
    gb_err err = gb_bind_check(host, port, is_udp ? SOCK_DGRAM : SOCK_STREAM, &tried, info);
    if (err == GB_OK || err == GB_EADDRINUSE) {
        gb_sockaddr_host(&tried, out, size, &port);
    }
    return err;
}
