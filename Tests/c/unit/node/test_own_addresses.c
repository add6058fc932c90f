/* SPDX-License-Identifier: Apache-2.0 */
/* test_own_addresses.c: address classes, the choice among interfaces, and a node's own status. */
#include "kit/kit.h"
#include "net/address.h"
#include "net/interfaces.h"

#include <net/if.h>
#include <stdio.h>

GB_TEST(own_addresses, classes_change_at_the_edges_of_their_ranges)
{
    static const struct {
        const char *host;
        uint32_t kind;
    } cases[] = {
        {"0.0.0.0", GB_ADDRESS_WILDCARD},
        {"::", GB_ADDRESS_WILDCARD},
        {"127.0.1.1", GB_ADDRESS_LOOPBACK},
        {"::1", GB_ADDRESS_LOOPBACK},
        {"169.254.0.1", GB_ADDRESS_LINK_LOCAL},
        {"fe80::1%lo", GB_ADDRESS_LINK_LOCAL},
        {"172.15.255.255", GB_ADDRESS_GLOBAL},
        {"172.31.255.255", GB_ADDRESS_PRIVATE},
        {"::ffff:10.0.0.1", GB_ADDRESS_PRIVATE},
        {"fc00::1", GB_ADDRESS_PRIVATE},
        {"100.63.255.255", GB_ADDRESS_GLOBAL},
        {"100.64.0.0", GB_ADDRESS_SHARED},
        {"100.127.255.255", GB_ADDRESS_SHARED},
        {"2001:db8::1", GB_ADDRESS_GLOBAL},
        {"localhost", GB_ADDRESS_UNKNOWN},
        {"", GB_ADDRESS_UNKNOWN},
        {NULL, GB_ADDRESS_UNKNOWN},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect_uint(gb_address_class(cases[i].host), cases[i].kind);
    }
}

typedef struct fake_host {
    struct ifaddrs interfaces[16];
    struct sockaddr_storage addresses[16];
    uint32_t count;
} fake_host;

static void add_interface(fake_host *host, const char *address, unsigned flags)
{
    uint32_t i = host->count++;
    (void)gb_sockaddr_parse(address, 0, &host->addresses[i]);
    host->interfaces[i] =
        (struct ifaddrs){.ifa_addr = (struct sockaddr *)&host->addresses[i], .ifa_flags = flags};
    if (i > 0) {
        host->interfaces[i - 1].ifa_next = &host->interfaces[i];
    }
}

GB_TEST(own_addresses, only_addresses_that_others_can_dial_are_collected)
{
    fake_host host = {.count = 0};
    add_interface(&host, "127.0.0.1", IFF_UP | IFF_RUNNING | IFF_LOOPBACK);
    add_interface(&host, "fe80::1", IFF_UP | IFF_RUNNING);
    add_interface(&host, "172.17.0.1", IFF_UP);
    expect_false(gb_interfaces_are_v6_only(host.interfaces));
    add_interface(&host, "fd00::1", IFF_UP | IFF_RUNNING);
    expect_true(gb_interfaces_are_v6_only(host.interfaces));
    add_interface(&host, "10.0.0.1", IFF_UP | IFF_RUNNING);
    expect_false(gb_interfaces_are_v6_only(host.interfaces));
    gb_ip_list list = {.count = 0};
    gb_interfaces_collect(host.interfaces, false, &list);
    expect_uint(list.count, 1);
    gb_interfaces_collect(host.interfaces, true, &list);
    expect_uint(list.count, 2);
    expect_str(list.items[0].text, "10.0.0.1");
    expect_str(list.items[1].text, "fd00::1");
    expect_true(gb_interfaces_have(host.interfaces, "172.17.0.1"));
    expect_false(gb_interfaces_have(host.interfaces, "10.0.0.2"));
}

GB_TEST(own_addresses, many_bridges_do_not_displace_the_routed_address)
{
    fake_host host = {.count = 0};
    for (int i = 0; i < 12; i++) {
        char bridge[32];
        (void)snprintf(bridge, sizeof bridge, "172.%d.0.1", 17 + i);
        add_interface(&host, bridge, IFF_UP | IFF_RUNNING);
    }
    add_interface(&host, "10.0.0.1", IFF_UP | IFF_RUNNING);
    gb_ip_list list = {.count = 0};
    gb_ip_list_add(&list, "10.0.0.1");
    gb_interfaces_collect(host.interfaces, true, &list);
    expect_uint(list.count, GB_HELLO_ADDRESSES_MAX);
    expect_str(list.items[0].text, "10.0.0.1");
}

GB_TEST(own_addresses, a_network_is_bound_and_advertised_as_its_address)
{
    kit k;
    kit_open(&k, t);
    gb_node_options options = kit_options("a");
    options.listen.host = "127.0.0.0/31";
    options.client_listen.host = "127.0.0.0/31";
    gb_node *node = kit_node(&k, &options);
    gb_network_status status = {.size = sizeof status};
    expect_ok(gb_node_read_network(node, &status));
    expect_str(status.bound.host, "127.0.0.1");
    expect_str(status.advertised[0].host, "127.0.0.1");
    expect_true(gb_node_client_port(node) != 0);
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

GB_TEST(own_addresses, the_status_has_what_was_bound_and_resolved)
{
    kit k;
    kit_open(&k, t);
    /* The resolver rejects the last name for its empty label, without a query. */
    const gb_endpoint advertised[] = {{"localhost", 0}, {"192.0.2.7", 9000}, {"no..name", 0}};
    gb_node_options options = kit_options("a");
    options.listen.host = "localhost";
    options.advertised = advertised;
    options.advertised_count = 3;
    gb_node *node = kit_node(&k, &options);
    gb_network_status status = {.size = 8};
    expect_true(gb_node_read_network(node, &status) == GB_EINVAL);
    status.size = sizeof status;
    expect_ok(gb_node_read_network(node, &status));
    expect_str(status.bound.host, "localhost");
    expect_str(status.bound.resolved, "127.0.0.1");
    expect_uint(status.bound.address_class, GB_ADDRESS_LOOPBACK);
    expect_uint(status.advertised_count, 3);
    expect_uint(status.advertised[0].address_class, GB_ADDRESS_LOOPBACK);
    expect_uint(status.advertised[0].port, status.bound.port);
    expect_uint(status.advertised[1].address_class, GB_ADDRESS_GLOBAL);
    expect_uint(status.advertised[1].port, 9000);
    expect_false(status.advertised[1].is_lost);
    expect_str(status.advertised[2].resolved, "");
    expect_uint(status.advertised[2].address_class, GB_ADDRESS_UNKNOWN);
    expect_str(status.observed, "");
    expect_ok(gb_node_close(node));
    kit_close(&k);
}
