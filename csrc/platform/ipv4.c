/* SPDX-License-Identifier: Apache-2.0 */
/* ipv4.c: see ipv4.h. */
#include "platform/ipv4.h"

#include "platform/err_info.h"
#include "platform/forms.h"

#include <stdio.h>

/* Reads the text between two dots. `octet` is valid if the result is GB_IPV4_CLEAR. */
static gb_ipv4_form ipv4_read_part(gb_slice part, uint8_t *octet)
{
    /* Longer text can be a name, such as the id of a container. */
    if (part.len > strlen("4294967295")) {
        return GB_IPV4_NONE;
    }
    bool is_hex = gb_form_take_prefix(&part, "0x");
    uint64_t value = 0;
    for (size_t at = 0; at < part.len; at++) {
        uint8_t byte = gb_form_lower(part.base[at]);
        if (gb_form_is_digit(byte)) {
            value = value * (is_hex ? 16 : 10) + (uint64_t)(byte - '0');
        } else if (is_hex && byte >= 'a' && byte <= 'f') {
            value = value * 16 + (uint64_t)(byte - 'a' + 10);
        } else {
            return GB_IPV4_NONE;
        }
    }
    if (!is_hex && value > 7 && part.base[0] == '0') {
        return GB_IPV4_AMBIGUOUS;
    }
    *octet = (uint8_t)value;
    return part.len > 0 && value <= UINT8_MAX ? GB_IPV4_CLEAR : GB_IPV4_IRREGULAR;
}

gb_ipv4_form gb_ipv4_read(gb_slice host, char *standard)
{
    if (host.len == 0) {
        return GB_IPV4_NONE;
    }
    size_t count = gb_form_count(host, '.') + 1;
    gb_ipv4_form form = count <= 4 ? GB_IPV4_CLEAR : GB_IPV4_IRREGULAR;
    uint8_t octets[4] = {0};
    for (size_t i = 0, at = 0; i < count; i++) {
        gb_slice part = gb_form_part(host, at, host.len);
        part.len = gb_form_find(part, '.');
        at += part.len + 1;
        /* The last number is the last octet, also in a short form. */
        gb_ipv4_form found = ipv4_read_part(part, &octets[i < 3 && i + 1 < count ? i : 3]);
        if (found == GB_IPV4_NONE) {
            return GB_IPV4_NONE;
        }
        if (form == GB_IPV4_CLEAR || found == GB_IPV4_AMBIGUOUS) {
            form = found;
        }
    }
    if (form == GB_IPV4_CLEAR && count < 4 && octets[0] != 127) {
        return GB_IPV4_IRREGULAR;
    }
    if (form == GB_IPV4_CLEAR && standard != NULL) {
        (void)snprintf(standard, GB_IPV4_TEXT_SIZE, "%d.%d.%d.%d", octets[0], octets[1], octets[2],
                       octets[3]);
    }
    return form;
}

gb_err gb_ipv4_check(gb_slice host, gb_err_info *info)
{
    if (gb_ipv4_read(host, NULL) != GB_IPV4_AMBIGUOUS) {
        return GB_OK;
    }
    char shown[GB_SHOWN_SIZE];
    return gb_err_info_set(info, GB_EINVAL, 0,
                           "the address \"%s\" is ambiguous: a leading zero can mean an octal "
                           "number; remove the leading zeros",
                           gb_form_show(host, shown));
}
