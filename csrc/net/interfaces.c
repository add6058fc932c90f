/* SPDX-License-Identifier: Apache-2.0 */
/* interfaces.c: this host's addresses and routes. */
#include "net/interfaces.h"

#include "runtime/loop/os.h"
#include "net/address.h"
#include "platform/assert.h"
#include "runtime/loop/fork.h"

#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct ifaddrs *gb_interfaces_open(void)
{
    struct ifaddrs *interfaces = NULL;
    gb_fork_postpone(); /* it uses a socket */
    int status = getifaddrs(&interfaces);
    gb_fork_allow();
    return status == 0 ? interfaces : NULL;
}

void gb_interfaces_close(struct ifaddrs *interfaces)
{
    if (interfaces != NULL) {
        freeifaddrs(interfaces);
    }
}

void gb_ip_list_add(gb_ip_list *list, const char *host)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (strcmp(list->items[i].text, host) == 0) {
            return;
        }
    }
    if (list->count < GB_HELLO_ADDRESSES_MAX) {
        (void)snprintf(list->items[list->count].text, sizeof list->items[0].text, "%s", host);
        list->count++;
    }
}

/* The text is empty for an address that is neither IPv4 nor IPv6. */
static gb_ip_text text_of(const struct sockaddr *address)
{
    struct sockaddr_storage copy = {0};
    if (address != NULL && address->sa_family == AF_INET) {
        memcpy(&copy, address, sizeof(struct sockaddr_in));
    } else if (address != NULL && address->sa_family == AF_INET6) {
        memcpy(&copy, address, sizeof(struct sockaddr_in6));
    }
    gb_ip_text host;
    uint16_t port;
    gb_sockaddr_host(&copy, host.text, sizeof host.text, &port);
    return host;
}

gb_ip_text gb_interface_address(const struct ifaddrs *interface)
{
    return text_of(interface->ifa_addr);
}

static bool is_v6(const char *host)
{
    return strchr(host, ':') != NULL;
}

/* An IPv6 link-local address is useless without a zone, which differs from host to host. */
static bool can_be_dialled(const char *host, bool with_v6)
{
    uint32_t kind = gb_address_class(host);
    if (kind == GB_ADDRESS_UNKNOWN || kind == GB_ADDRESS_LOOPBACK || kind == GB_ADDRESS_WILDCARD) {
        return false;
    }
    return !is_v6(host) || (with_v6 && kind != GB_ADDRESS_LINK_LOCAL);
}

bool gb_interfaces_have(const struct ifaddrs *interfaces, const char *host)
{
    for (const struct ifaddrs *at = interfaces; at != NULL && host[0] != '\0'; at = at->ifa_next) {
        gb_ip_text found = text_of(at->ifa_addr);
        if (strcmp(found.text, host) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_running(const struct ifaddrs *interface)
{
    const unsigned wanted = IFF_UP | IFF_RUNNING;
    return (interface->ifa_flags & (wanted | IFF_LOOPBACK)) == wanted;
}

void gb_interfaces_collect(const struct ifaddrs *interfaces, bool with_v6, gb_ip_list *list)
{
    for (const struct ifaddrs *at = interfaces; at != NULL; at = at->ifa_next) {
        gb_ip_text found = text_of(at->ifa_addr);
        if (is_running(at) && can_be_dialled(found.text, with_v6)) {
            gb_ip_list_add(list, found.text);
        }
    }
}

bool gb_interfaces_are_v6_only(const struct ifaddrs *interfaces)
{
    gb_ip_list v4 = {.count = 0};
    gb_ip_list all = {.count = 0};
    gb_interfaces_collect(interfaces, false, &v4);
    gb_interfaces_collect(interfaces, true, &all);
    return v4.count == 0 && all.count > 0;
}

void gb_interface_listing_add(gb_interface_listing *listing, const struct ifaddrs *interface)
{
    const size_t size_max = sizeof listing->text - sizeof " and 4294967295 more";
    GB_ASSERT(listing->size <= size_max);
    char *end = listing->text + listing->size;
    size_t room = sizeof listing->text - listing->size;
    gb_ip_text address = text_of(interface->ifa_addr);
    int size = snprintf(end, room, "%s%s (%s%s)", listing->size == 0 ? "" : ", ", address.text,
                        interface->ifa_name, (interface->ifa_flags & IFF_UP) != 0 ? "" : ", down");
    if (listing->omitted_count == 0 && size > 0 && listing->size + (size_t)size <= size_max) {
        listing->size += (size_t)size;
        return;
    }
    listing->omitted_count++;
    (void)snprintf(end, room, " and %u more", (unsigned)listing->omitted_count);
}

gb_interface_listing gb_interfaces_list(const struct ifaddrs *interfaces)
{
    gb_interface_listing listing = {.text = "no address that other hosts can dial"};
    for (const struct ifaddrs *at = interfaces; at != NULL; at = at->ifa_next) {
        gb_ip_text found = text_of(at->ifa_addr);
        if (can_be_dialled(found.text, true)) {
            gb_interface_listing_add(&listing, at);
        }
    }
    return listing;
}

void gb_interfaces_hint(char *out, size_t size)
{
    struct ifaddrs *interfaces = gb_interfaces_open();
    out[0] = '\0';
    if (interfaces != NULL) {
        gb_interface_listing listing = gb_interfaces_list(interfaces);
        (void)snprintf(out, size, "; this host has %s", listing.text);
    }
    gb_interfaces_close(interfaces);
}

/* Connecting a UDP socket only looks up the route and picks the source address. */
static void add_route_source(const char *target, bool with_v6, gb_ip_list *list)
{
    struct sockaddr_storage address;
    if (!gb_sockaddr_parse(target, 9, &address)) {
        return;
    }
    int fd = gb_fd_socket(address.ss_family, SOCK_DGRAM);
    if (fd < 0) {
        return;
    }
    socklen_t size =
        address.ss_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
    if (connect(fd, (const struct sockaddr *)&address, size) == 0 &&
        getsockname(fd, (struct sockaddr *)&address, &size) == 0) {
        gb_ip_text source = text_of((const struct sockaddr *)&address);
        if (can_be_dialled(source.text, with_v6)) {
            gb_ip_list_add(list, source.text);
        }
    }
    (void)gb_fd_close(fd);
}

void gb_routes_collect(const gb_ip_list *targets, bool with_v6, gb_ip_list *list)
{
    for (uint32_t i = 0; i < targets->count; i++) {
        add_route_source(targets->items[i].text, with_v6, list);
    }
    /* Addresses reserved for documentation: as a rule only a default route covers them. */
    add_route_source("203.0.113.254", with_v6, list);
    add_route_source("2001:db8:ffff:ffff::1", with_v6, list);
}
