/* SPDX-License-Identifier: Apache-2.0 */
/* srv.h: looks up the addresses of a host name, or of a name of SRV records (RFC 2782). */
#ifndef GB_TRANSPORT_NET_SRV_H
#define GB_TRANSPORT_NET_SRV_H

#include "platform/limits.h"

#include <stdint.h>
#include <sys/socket.h>

/* Host names do not begin with an underscore. */
#define GB_SRV_PREFIX '_'

/* Room for the explanation of a failed lookup, which may contain a host name. */
#define GB_LOOKUP_REASON_SIZE (GB_HOST_SIZE_MAX + 64)

/* Writes the distinct addresses of `name` to `addresses`, which has room for GB_DIAL_ADDRESSES_MAX,
 * in the order in which to try them. If there are more, the second half is a random sample of the
 * rest, so that repeated lookups return every address. `port` applies to a host name, and to an SRV
 * name that has no SRV records. `seed` decides the random choices.
 *
 * Blocks until the name servers answer or time out. Returns 0, or a libuv error with `*count` 0.
 * `reason` has GB_LOOKUP_REASON_SIZE bytes. It gets the text to report in place of the error's own,
 * or an empty string. */
int gb_name_lookup(const char *name, uint16_t port, uint64_t seed,
                   struct sockaddr_storage *addresses, uint32_t *count, char *reason);

#endif
