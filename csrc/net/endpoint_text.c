/* SPDX-License-Identifier: Apache-2.0 */
/* endpoint_text.c: see endpoint_text.h. Endpoint+Typed.swift reads the same forms in settings. */
#include "net/endpoint_text.h"

#include "platform/forms.h"

bool gb_host_read(gb_slice *text)
{
    size_t colons = gb_form_count(*text, ':');
    gb_slice host =
        gb_form_is_in_brackets(*text) && colons > 1 ? gb_form_part(*text, 1, text->len - 1) : *text;
    bool is_fine =
        host.len > 0 && host.len <= GB_HOST_SIZE_MAX && colons != 1 && gb_form_is_printable(host);
    for (size_t at = 0; is_fine && at < host.len; at++) {
        is_fine = gb_form_space(host, at) == 0 && strchr("[]{},;=/\"'", host.base[at]) == NULL;
    }
    *text = is_fine ? host : *text;
    return is_fine;
}

/* The position after the last `byte`; 0 if there is none. */
static size_t after_last(gb_slice text, uint8_t byte)
{
    size_t at = text.len;
    while (at > 0 && text.base[at - 1] != byte) {
        at--;
    }
    return at;
}

/* Unlike inet_pton, it allows leading zeros. */
static bool is_ipv4(gb_slice host)
{
    uint32_t value = 0;
    size_t digits = 0;
    for (size_t at = 0; at < host.len; at++) {
        uint8_t byte = host.base[at];
        if (byte == '.' ? digits == 0 : !gb_form_is_digit(byte)) {
            return false;
        }
        value = byte == '.' ? 0 : value * 10 + (uint32_t)(byte - '0');
        digits = byte == '.' ? 0 : digits + 1;
        if (value > UINT8_MAX) {
            return false;
        }
    }
    return digits > 0 && gb_form_count(host, '.') == 3;
}

/* Whether a host is certainly one, and not a port alone or a mistyped HOST:PORT. */
static bool is_plain_host(gb_slice host)
{
    char text[GB_HOST_SIZE_MAX + 1];
    gb_form_copy(text, host);
    bool is_numeric = gb_address_class(text) != GB_ADDRESS_UNKNOWN;
    size_t group = after_last(host, ':');
    if (group > 0) {
        /* In ::1:8081 the last group could be a port. Directly after "::" it cannot. */
        return is_numeric && group >= 2 && group < host.len && text[group - 2] == ':';
    }
    host.len -= text[host.len - 1] == '.' ? 1 : 0;
    bool has_letter = false;
    for (size_t at = after_last(host, '.'); at < host.len; at++) {
        has_letter = has_letter || !gb_form_is_digit(host.base[at]);
    }
    for (size_t at = 0; at < host.len; at++) {
        uint8_t byte = host.base[at];
        if (!gb_form_is_letter(byte) && !gb_form_is_digit(byte) && byte < 0x80 &&
            strchr("-._", byte) == NULL) {
            return false;
        }
    }
    return has_letter ? text[0] != '-' : is_ipv4(gb_slice_from_str(text));
}

bool gb_endpoint_read(gb_slice text, bool is_seed, char *host_out, uint16_t *port_out)
{
    text = gb_form_unwrap(text);
    if (gb_form_take_prefix(&text, "tcp://") && text.len > 0 && text.base[text.len - 1] == '/') {
        text.len--;
    }
    size_t port_at = after_last(text, ':');
    bool has_port =
        port_at >= 2 && (gb_form_count(text, ':') == 1 || text.base[port_at - 2] == ']');
    gb_slice host = has_port ? gb_form_part(text, 0, port_at - 1) : text;
    /* Scripts often put every host in brackets, not only IPv6 addresses. */
    if (has_port && gb_form_is_in_brackets(host) && gb_form_count(host, ':') == 0) {
        host = gb_form_part(host, 1, host.len - 1);
    }
    uint64_t port = GB_PORT_DEFAULT;
    if (!gb_host_read(&host) || (!is_seed && host.base[0] == '_')) {
        return false;
    }
    if (has_port ? !gb_form_integer(gb_form_part(text, port_at, text.len), &port)
                 : !is_seed || !(gb_form_is_in_brackets(text) || is_plain_host(host))) {
        return false;
    }
    gb_form_copy(host_out, host);
    *port_out = (uint16_t)port;
    return port > 0 && port <= UINT16_MAX;
}

void gb_endpoint_list_add(gb_endpoint_list *list, const char *host, uint16_t port)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->ports[i] == port && strcmp(list->hosts[i], host) == 0) {
            return;
        }
    }
    if (list->count < GB_SEEDS_MAX) {
        gb_form_copy(list->hosts[list->count], gb_slice_from_str(host));
        list->ports[list->count++] = port;
    }
}
