/* SPDX-License-Identifier: Apache-2.0 */
/* network.h: a node's addresses and how it is reached. docs/operate/NETWORKS.md has the rules. */
#ifndef GOFERBROKE_NETWORK_H
#define GOFERBROKE_NETWORK_H

#include <goferbroke/message.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The kind of an IPv4 or IPv6 address. The ranges reserved for documentation count as global. */
enum {
    GB_ADDRESS_UNKNOWN = 0, /* not numeric, or a name that did not resolve */
    GB_ADDRESS_LOOPBACK = 1,
    GB_ADDRESS_LINK_LOCAL = 2,
    GB_ADDRESS_PRIVATE = 3, /* RFC 1918, RFC 4193 */
    GB_ADDRESS_SHARED = 4,  /* carrier-grade NAT, RFC 6598 */
    GB_ADDRESS_GLOBAL = 5,
    GB_ADDRESS_WILDCARD = 6,
};
/* Returns the GB_ADDRESS_… of a NUL-terminated numeric address. It never asks a name server. */
GB_EXTERN uint32_t gb_address_class(const char *host);

/* gb_network_options.flags */
#define GB_NETWORK_NO_TRAVERSAL 0x01u /* neither detect NAT, nor punch holes, nor relay */
#define GB_NETWORK_NO_RELAY 0x02u     /* neither relay for others, nor use a relayed link */

/* Zero in a field means its default. May grow at the end; see goferbroke.h. */
typedef struct gb_network_options {
    size_t size;    /* sizeof(gb_network_options) */
    uint32_t flags; /* GB_NETWORK_… */
    /* A GB_SCOPE_…: refuse members whose widest advertised scope is another one, with
     * GB_EREJECTED_NETWORK. 0: accept all. */
    uint32_t strict_scope;
} gb_network_options;

/* One of a node's own addresses. Frozen, because gb_network_status embeds it. */
typedef struct gb_own_address {
    char host[256];    /* as given or found; NUL-terminated */
    char resolved[64]; /* numeric; empty if a name did not resolve */
    uint16_t port;
    uint8_t address_class; /* GB_ADDRESS_… of `resolved` */
    bool is_lost;          /* it belonged to an interface of this host, and no longer does */
} gb_own_address;

/* The caller sets `size`, and the library fills that many bytes. May grow at the end. */
typedef struct gb_network_status {
    size_t size; /* sizeof(gb_network_status) */
    gb_own_address bound;
    gb_own_address advertised[GB_HELLO_ADDRESSES_MAX]; /* the preferred one first */
    uint32_t advertised_count;
    /* While members cannot dial this node: the address at which they see it. Otherwise empty. */
    char observed[64];
    uint64_t relayed_bytes; /* forwarded for other members since the start */
    uint32_t relayed_links; /* that this node carries for other members now */
    uint32_t reserved;
} gb_network_status;

#ifdef __cplusplus
}
#endif

#endif
