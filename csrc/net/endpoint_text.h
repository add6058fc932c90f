/* SPDX-License-Identifier: Apache-2.0 */
/* endpoint_text.h: reads hosts and addresses, in the forms of docs/reference/CONFIGURATION.md. */
#ifndef GB_TRANSPORT_NET_ENDPOINT_TEXT_H
#define GB_TRANSPORT_NET_ENDPOINT_TEXT_H

#include <goferbroke/node.h>

/* The port of a node, and of a seed, for which none is given. */
#define GB_PORT_DEFAULT 8081

typedef struct gb_endpoint_list {
    uint32_t count;
    uint16_t ports[GB_SEEDS_MAX];
    char hosts[GB_SEEDS_MAX][GB_HOST_SIZE_MAX + 1];
} gb_endpoint_list;

/* Checks a host without a port, and drops the brackets of an IPv6 address. */
bool gb_host_read(gb_slice *text);
/* Only a seed may leave out the port or name SRV records. `host_out` needs room for
 * GB_HOST_SIZE_MAX + 1 bytes. */
bool gb_endpoint_read(gb_slice text, bool is_seed, char *host_out, uint16_t *port_out);

/* Does nothing if the list has the address already, or is full. */
void gb_endpoint_list_add(gb_endpoint_list *list, const char *host, uint16_t port);

#endif
