/* SPDX-License-Identifier: Apache-2.0 */
/* lists.c: see lists.h. Endpoint+Typed.swift and TagText.swift read the same forms. */
#include "transport/api/lists.h"

#include "platform/err_info.h"
#include "platform/forms.h"

/* Generous, because spaces around the key and the value are dropped only later. */
#define TAG_TEXT_MAX 1024

static void copy_text(char *to, gb_slice text)
{
    memcpy(to, text.base, text.len);
    to[text.len] = '\0';
}

static bool take_prefix(gb_slice *text, const char *prefix)
{
    size_t size = strlen(prefix);
    if (text->len < size || gb_form_word(gb_form_part(*text, 0, size), prefix) != 0) {
        return false;
    }
    *text = gb_form_part(*text, size, text->len);
    return true;
}

static bool is_in_brackets(gb_slice text)
{
    return text.len >= 2 && text.base[0] == '[' && text.base[text.len - 1] == ']';
}

static size_t separator_size(gb_slice text, size_t at)
{
    return at < text.len && text.base[at] == ',' ? 1 : gb_form_space(text, at);
}

static gb_slice skip_separators(gb_slice text)
{
    for (size_t size; (size = separator_size(text, 0)) > 0;) {
        text = gb_form_part(text, size, text.len);
    }
    return text;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

bool gb_host_read(gb_slice *text)
{
    size_t colons = gb_form_count(*text, ':');
    gb_slice host =
        is_in_brackets(*text) && colons > 1 ? gb_form_part(*text, 1, text->len - 1) : *text;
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

/* Whether a host is certainly one, and not a port alone or a mistyped HOST:PORT. */
static bool is_plain_host(gb_slice host)
{
    char text[GB_HOST_SIZE_MAX + 1];
    copy_text(text, host);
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
    return has_letter ? text[0] != '-' : is_numeric && gb_form_count(host, '.') == 3;
}

static bool read_endpoint(gb_slice text, bool is_seed, char *host_out, uint16_t *port_out)
{
    text = gb_form_unwrap(text);
    if (take_prefix(&text, "tcp://") && text.len > 0 && text.base[text.len - 1] == '/') {
        text.len--;
    }
    size_t port_at = after_last(text, ':');
    bool has_port =
        port_at >= 2 && (gb_form_count(text, ':') == 1 || text.base[port_at - 2] == ']');
    gb_slice host = has_port ? gb_form_part(text, 0, port_at - 1) : text;
    uint64_t port = GB_PORT_DEFAULT;
    if (!gb_host_read(&host) || (!is_seed && host.base[0] == '_')) {
        return false;
    }
    if (has_port ? !gb_form_integer(gb_form_part(text, port_at, text.len), &port)
                 : !is_seed || !(is_in_brackets(text) || is_plain_host(host))) {
        return false;
    }
    copy_text(host_out, host);
    *port_out = (uint16_t)port;
    return port > 0 && port <= UINT16_MAX;
}

static gb_err read_endpoints(gb_slice text, bool are_seeds, gb_endpoint_list *out,
                             gb_err_info *info)
{
    uint32_t count_max = are_seeds ? GB_SEEDS_MAX : GB_HELLO_ADDRESSES_MAX;
    out->count = 0;
    for (text = skip_separators(text); text.len > 0; text = skip_separators(text)) {
        size_t size = 0;
        while (size < text.len && separator_size(text, size) == 0) {
            size++;
        }
        gb_slice item = gb_form_part(text, 0, size);
        text = gb_form_part(text, size, text.len);
        if (out->count == count_max) {
            return gb_err_info_set(info, GB_EINVAL, 0, "expected at most %u addresses, found more",
                                   count_max);
        }
        if (!read_endpoint(item, are_seeds, out->hosts[out->count], &out->ports[out->count])) {
            char shown[GB_SHOWN_SIZE];
            (void)gb_form_show(item, shown);
            bool is_source = take_prefix(&item, "file=") || take_prefix(&item, "exec=");
            return gb_err_info_set(
                info, GB_EINVAL, 0,
                "expected HOST:PORT with a port from 1 to 65535 (an IPv6 "
                "address in brackets), found \"%s\"%s",
                shown, is_source ? "; file= and exec= are not supported by the C library" : "");
        }
        out->count++;
    }
    return GB_OK;
}

gb_err gb_endpoint_list_read(gb_slice text, bool are_seeds, gb_endpoint_list *out,
                             gb_err_info *info)
{
    /* An IPv6 address also begins with a bracket, so the plain reading comes first. */
    gb_err err = read_endpoints(text, are_seeds, out, info);
    if (err == GB_OK) {
        return GB_OK;
    }
    gb_slice inner = gb_form_unwrap(text);
    inner = is_in_brackets(inner) ? gb_form_part(inner, 1, inner.len - 1) : inner;
    return read_endpoints(inner, are_seeds, out, NULL) == GB_OK ? GB_OK : err;
}

/* ---- Tags ------------------------------------------------------------------------------------ */

gb_err gb_tag_list_set(gb_tag_list *list, gb_slice key, gb_slice value, gb_err_info *info)
{
    char shown[GB_SHOWN_SIZE];
    char shown_value[GB_SHOWN_SIZE];
    (void)gb_form_show(key, shown);
    if (key.len == 0 || key.len > GB_TAG_KEY_SIZE_MAX || gb_form_count(key, '=') > 0 ||
        !gb_form_is_printable(key)) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "expected a tag key of 1 to %d bytes of UTF-8 without = and control "
                               "characters, found \"%s\"",
                               GB_TAG_KEY_SIZE_MAX, shown);
    }
    if (value.len > GB_TAG_VALUE_SIZE_MAX || !gb_form_is_printable(value)) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "expected at most %d bytes of UTF-8 without control characters as "
                               "the value of the tag \"%s\", found \"%s\"",
                               GB_TAG_VALUE_SIZE_MAX, shown, gb_form_show(value, shown_value));
    }
    uint32_t index = 0;
    while (index < list->count && !gb_slice_equal(gb_slice_from_str(list->keys[index]), key)) {
        index++;
    }
    if (index == GB_TAGS_MAX) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "expected at most %d tags, found \"%s\" as one more", GB_TAGS_MAX,
                               shown);
    }
    copy_text(list->keys[index], key);
    copy_text(list->values[index], value);
    list->count += index == list->count ? 1 : 0;
    return GB_OK;
}

/* Reads `\u{HEX}` at the start of `text`. Returns its size, or 0 if it is something else. */
static size_t read_unicode_escape(gb_slice text, uint32_t *character)
{
    static const char digits[] = "0123456789abcdefABCDEF";
    if (text.len < 5 || memcmp(text.base, "\\u{", 3) != 0) {
        return 0;
    }
    size_t at = 3;
    for (*character = 0; at < text.len && at < 9; at++) {
        const char *digit = memchr(digits, text.base[at], sizeof digits - 1);
        if (digit == NULL) {
            break;
        }
        uint32_t index = (uint32_t)(digit - digits);
        *character = *character * 16 + (index < 16 ? index : index - 6);
    }
    bool is_scalar = *character <= 0x10ffff && (*character < 0xd800 || *character > 0xdfff);
    return at > 3 && at < text.len && text.base[at] == '}' && is_scalar ? at + 1 : 0;
}

static size_t encode_utf8(uint32_t character, uint8_t out[4])
{
    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    size_t last = character < 0x80 ? 0 : character < 0x800 ? 1 : character < 0x10000 ? 2 : 3;
    for (size_t at = last; at > 0; at--, character >>= 6) {
        out[at] = (uint8_t)(0x80 | (character & 0x3f));
    }
    out[0] = (uint8_t)(leads[last] | character);
    return last + 1;
}

/* Takes a text in double quotes, in which \", \\ and \u{HEX} are escapes. */
static bool take_quoted(gb_slice *rest, uint8_t buffer[TAG_TEXT_MAX], gb_slice *item)
{
    *item = gb_slice_make(buffer, 0);
    for (size_t at = 1; at < rest->len && item->len + 4 <= TAG_TEXT_MAX; at++) {
        if (rest->base[at] == '"') {
            *rest = gb_form_trim(gb_form_part(*rest, at + 1, rest->len));
            return true;
        }
        uint32_t character = 0;
        size_t size = read_unicode_escape(gb_form_part(*rest, at, rest->len), &character);
        if (size > 0) {
            item->len += encode_utf8(character, buffer + item->len);
            at += size - 1;
            continue;
        }
        if (rest->base[at] == '\\' && at + 1 < rest->len &&
            (rest->base[at + 1] == '"' || rest->base[at + 1] == '\\')) {
            at++;
        }
        buffer[item->len++] = rest->base[at];
    }
    return false;
}

static bool begins_with(gb_slice text, uint8_t byte)
{
    return text.len > 0 && text.base[0] == byte;
}

/* U+2018 to U+201F. */
static bool is_curly_quote(gb_slice text, size_t at)
{
    return at + 3 <= text.len && text.base[at] == 0xe2 && text.base[at + 1] == 0x80 &&
           (text.base[at + 2] & 0xf8) == 0x98;
}

/* Takes a key or a value, which is either in double quotes or ends at the next = or comma. */
static bool take_part(gb_slice *rest, bool is_key, uint8_t buffer[TAG_TEXT_MAX], gb_slice *part)
{
    *rest = gb_form_trim(*rest);
    if (begins_with(*rest, '"')) {
        return take_quoted(rest, buffer, part);
    }
    size_t end = gb_form_find(gb_form_part(*rest, 0, gb_form_find(*rest, ',')), '=');
    *part = gb_form_trim(gb_form_part(*rest, 0, end));
    *rest = gb_form_part(*rest, end, rest->len);
    bool is_in_curly_quotes = is_curly_quote(*part, 0) &&
                              (is_key || (part->len > 3 && is_curly_quote(*part, part->len - 3)));
    return !is_in_curly_quotes && gb_form_count(*part, '"') + gb_form_count(*part, '\'') == 0;
}

static bool take_tag(gb_slice *rest, uint8_t buffers[2][TAG_TEXT_MAX], gb_slice *key,
                     gb_slice *value)
{
    if (!take_part(rest, true, buffers[0], key)) {
        return false;
    }
    if (begins_with(*rest, '=')) {
        *rest = gb_form_part(*rest, 1, rest->len);
        if (!take_part(rest, false, buffers[1], value)) {
            return false;
        }
    } else {
        /* The whole tag is in quotes. */
        size_t equals = gb_form_find(*key, '=');
        if (equals == key->len) {
            return false;
        }
        *value = gb_form_trim(gb_form_part(*key, equals + 1, key->len));
        *key = gb_form_trim(gb_form_part(*key, 0, equals));
    }
    /* `role=api zone=a` would otherwise be one tag with a surprising value. */
    return rest->len == 0 || begins_with(*rest, ',');
}

gb_err gb_tag_list_read(gb_slice text, gb_tag_list *out, gb_err_info *info)
{
    char shown[GB_SHOWN_SIZE];
    uint8_t buffers[2][TAG_TEXT_MAX];
    out->count = 0;
    for (text = skip_separators(text); text.len > 0; text = skip_separators(text)) {
        gb_slice start = text;
        gb_slice key;
        gb_slice value;
        if (!take_tag(&text, buffers, &key, &value)) {
            return gb_err_info_set(info, GB_EINVAL, 0,
                                   "expected KEY=VALUE,KEY=VALUE, found \"%s\"; put a value in "
                                   "straight double quotes if it contains a comma, = or a quote",
                                   gb_form_show(start, shown));
        }
        for (uint32_t i = 0; i < out->count; i++) {
            if (gb_slice_equal(gb_slice_from_str(out->keys[i]), key) &&
                !gb_slice_equal(gb_slice_from_str(out->values[i]), value)) {
                return gb_err_info_set(info, GB_EINVAL, 0,
                                       "expected one value for each tag key, found \"%s\" twice",
                                       gb_form_show(key, shown));
            }
        }
        gb_err err = gb_tag_list_set(out, key, value, info);
        if (err != GB_OK) {
            return err;
        }
    }
    return GB_OK;
}
