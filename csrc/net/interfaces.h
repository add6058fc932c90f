/* SPDX-License-Identifier: Apache-2.0 */
/* interfaces.h: this host's addresses and routes. Nothing here sends a packet or waits. */
#ifndef GB_TRANSPORT_NET_INTERFACES_H
#define GB_TRANSPORT_NET_INTERFACES_H

#include <goferbroke/network.h>

#include <ifaddrs.h>

/* A numeric IPv4 or IPv6 address, NUL-terminated. */
typedef struct gb_ip_text {
    char text[64];
} gb_ip_text;

/* The addresses that a node with a wildcard listener advertises, the preferred one first. */
typedef struct gb_ip_list {
    gb_ip_text items[GB_HELLO_ADDRESSES_MAX];
    uint32_t count;
} gb_ip_list;

/* Appends `host`, unless the list is full or has it already. */
void gb_ip_list_add(gb_ip_list *list, const char *host);

/* Whether one of `interfaces` (from getifaddrs), up or down, has the numeric address `host`. */
bool gb_interfaces_have(const struct ifaddrs *interfaces, const char *host);
/* Appends the addresses of running interfaces that other hosts can dial: no loopback address and no
 * IPv6 link-local one. */
void gb_interfaces_collect(const struct ifaddrs *interfaces, bool with_v6, gb_ip_list *list);
/* Appends the source addresses of the routes to `targets`, and then those of the default routes. */
void gb_routes_collect(const gb_ip_list *targets, bool with_v6, gb_ip_list *list);
/* Whether other hosts can reach this one over IPv6 and not over IPv4. */
bool gb_interfaces_are_v6_only(const struct ifaddrs *interfaces);

#endif
