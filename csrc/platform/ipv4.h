/* SPDX-License-Identifier: Apache-2.0 */
/* ipv4.h: the rule for IPv4 addresses that users give (docs/reference/CONFIGURATION.md).
 * IPv4Form.swift has the same rule, and Tests/Vectors/ipv4.txt has the cases for both.
 *
 * Do not apply it to the addresses of other members. An older member that advertises 10.9.0.010
 * listens where the resolver says. */
#ifndef GB_PLATFORM_IPV4_H
#define GB_PLATFORM_IPV4_H

#include <goferbroke/err.h>
#include <goferbroke/types.h>

#define GB_IPV4_TEXT_SIZE sizeof "255.255.255.255"

typedef enum gb_ipv4_form {
    GB_IPV4_NONE,      /* a host name or an IPv6 address */
    GB_IPV4_CLEAR,     /* it has one meaning, as 10.9.001.005 and 127.1 have */
    GB_IPV4_AMBIGUOUS, /* resolvers read 10.9.0.010 as 10.9.0.8 */
    GB_IPV4_IRREGULAR, /* other numbers and dots, such as 10.9.7 */
} gb_ipv4_form;

/* For a clear address, it writes the standard spelling to `standard`, unless that is NULL. */
gb_ipv4_form gb_ipv4_read(gb_slice host, char *standard);
/* Accepts every host but an ambiguous address. Errors: GB_EINVAL. */
gb_err gb_ipv4_check(gb_slice host, gb_err_info *info);

#endif
