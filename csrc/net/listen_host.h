/* SPDX-License-Identifier: Apache-2.0 */
/* listen_host.h: finds the address that an interface ("eth1") or a network ("10.0.0.0/8") stands
 * for on this host. docs/reference/CONFIGURATION.md has the rules. */
#ifndef GB_TRANSPORT_NET_LISTEN_HOST_H
#define GB_TRANSPORT_NET_LISTEN_HOST_H

#include "net/interfaces.h"

#include <goferbroke/err.h>

/* As gb_host_read, but it also accepts a network. */
bool gb_listen_host_read(gb_slice *text);

/* Writes the address of an interface or a network to `out`, and "" for any other host. It may wait
 * for a name server, so it is not for the loop.
 * Errors: those of gb_listen_host_select, and GB_EIO. */
gb_err gb_listen_host_choose(const char *host, gb_ip_text *out, gb_err_info *info);

/* The one address among `interfaces` that the interface or network `host` stands for.
 * Errors: GB_EHOST (none, which may change while a host boots), GB_EINVAL (several). Their
 * sentences list the addresses. On error `out` is unchanged. */
gb_err gb_listen_host_select(const struct ifaddrs *interfaces, const char *host, gb_ip_text *out,
                             gb_err_info *info);

#endif
