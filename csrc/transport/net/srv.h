/* SPDX-License-Identifier: Apache-2.0 */
/* srv.h: addresses of hosts, and where a service runs, by SRV records (RFC 2782). */
#ifndef GB_TRANSPORT_NET_SRV_H
#define GB_TRANSPORT_NET_SRV_H

#include "platform/limits.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

typedef struct gb_srv_record {
    uint16_t priority; /* the least first */
    uint16_t weight;   /* then the greatest */
    uint16_t port;
    char host[GB_HOST_SIZE_MAX + 1];
} gb_srv_record;

/* Is it the name of such a record? Hosts don't begin so. */
static inline bool gb_srv_is_name(const char *host)
{
    return host[0] == '_';
}

/* The records in an answer of a name server, in the order in which they are to be tried, at most
 * GB_DIAL_ADDRESSES_MAX. Any bytes are safe; what can't be read ends the list. */
uint32_t gb_srv_read(const uint8_t *answer, size_t size, gb_srv_record *out);

/* Adds the addresses of a host to `*count` in `addresses`, which has room for
 * GB_DIAL_ADDRESSES_MAX: for a thread that may wait. Returns 0, or a libuv error. */
int gb_host_lookup(const char *host, uint16_t port, struct sockaddr_storage *addresses,
                   uint32_t *count);

/* Asks the system's name servers, and for the addresses of the hosts that they name: for a thread
 * that may wait. Where there is no such record the name counts as a host, at `port`. `addresses`
 * has room for GB_DIAL_ADDRESSES_MAX. Returns 0, or a libuv error with `*count` 0. */
int gb_srv_lookup(const char *name, uint16_t port, struct sockaddr_storage *addresses,
                  uint32_t *count);

#endif
