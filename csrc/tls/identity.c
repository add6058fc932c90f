/* SPDX-License-Identifier: Apache-2.0 */
/* identity.c: expands a pattern to a row of symbols, and matches that without backtracking. */
#include "tls/identity.h"

#include <goferbroke/limits.h>

#include "platform/err_info.h"
#include "tls/text.h"

#define NAME_PLACEHOLDER "{name}"
#define CLUSTER_PLACEHOLDER "{cluster}"
#define GOFER_SCHEME "gofer:"

/* A symbol is a byte, or one of these, which stand for one or more characters of a value. */
enum { ANY_WITHOUT_DOTS = 256, ANY_WITH_DOTS };

typedef struct expansion {
    gb_name_kind kind;
    size_t count;
    uint16_t symbols[GB_IDENTITY_SIZE_MAX + GB_IDENTITY_PLACEHOLDERS_MAX * 3 * GB_NAME_SIZE_MAX];
} expansion;

/* The length of the placeholder at `at`, or 0. */
static size_t placeholder_length(const char *at)
{
    if (strncmp(at, NAME_PLACEHOLDER, strlen(NAME_PLACEHOLDER)) == 0) {
        return strlen(NAME_PLACEHOLDER);
    }
    if (strncmp(at, CLUSTER_PLACEHOLDER, strlen(CLUSTER_PLACEHOLDER)) == 0) {
        return strlen(CLUSTER_PLACEHOLDER);
    }
    return 0;
}

gb_err gb_identity_validate(const char *pattern, gb_err_info *info)
{
    size_t len = strlen(pattern);
    if (len == 0 || len > GB_IDENTITY_SIZE_MAX) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "the identity pattern must have 1 to %d characters",
                               GB_IDENTITY_SIZE_MAX);
    }
    for (size_t i = 0; i < len; i++) {
        if ((uint8_t)pattern[i] <= ' ' || (uint8_t)pattern[i] > '~') {
            return gb_err_info_set(info, GB_EINVAL, 0,
                                   "the identity pattern must be printable ASCII without spaces");
        }
    }
    size_t count = 0;
    for (const char *at = strpbrk(pattern, "{}"); at != NULL; at = strpbrk(at, "{}")) {
        if (placeholder_length(at) == 0) {
            return gb_err_info_set(info, GB_EINVAL, 0,
                                   "the identity pattern \"%.120s\" has an unknown placeholder; "
                                   "use {name} or {cluster}",
                                   pattern);
        }
        at += placeholder_length(at);
        count++;
    }
    if (count > GB_IDENTITY_PLACEHOLDERS_MAX) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "the identity pattern has more than %d placeholders",
                               GB_IDENTITY_PLACEHOLDERS_MAX);
    }
    return GB_OK;
}

static bool is_label_character(uint8_t c)
{
    c = gb_text_fold(c);
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
}

static bool is_value_character(gb_name_kind kind, bool allows_dots, uint8_t c)
{
    if (c == '.') {
        return allows_dots;
    }
    return is_label_character(c) || (kind == GB_NAME_URI && (c == '~' || c == '%'));
}

static bool allows_dots_at(const char *pattern, gb_name_kind kind, const char *at, size_t len)
{
    const char *host = pattern;
    if (kind == GB_NAME_URI) {
        host = strstr(pattern, "://");
        if (host == NULL) {
            return true;
        }
        host += 3;
    }
    const char *host_end = host + (kind == GB_NAME_URI ? strcspn(host, "/") : strlen(host));
    return at >= host_end || (at == host && at + len == host_end);
}

static bool expand_value(expansion *out, const gb_slice *value, bool allows_dots)
{
    static const char hex[] = "0123456789ABCDEF";
    if (value == NULL) {
        out->symbols[out->count++] = allows_dots ? ANY_WITH_DOTS : ANY_WITHOUT_DOTS;
        return true;
    }
    if (value->len == 0 || value->len > GB_NAME_SIZE_MAX) {
        return false;
    }
    for (size_t i = 0; i < value->len; i++) {
        uint8_t c = value->base[i];
        if (c != '%' && is_value_character(out->kind, allows_dots, c)) {
            out->symbols[out->count++] = c;
        } else if (out->kind == GB_NAME_URI && c != '.') {
            out->symbols[out->count++] = '%';
            out->symbols[out->count++] = (uint8_t)hex[c >> 4];
            out->symbols[out->count++] = (uint8_t)hex[c & 15];
        } else {
            return false;
        }
    }
    return true;
}

static bool expand(expansion *out, const char *pattern, gb_claim claim)
{
    for (const char *at = pattern; *at != '\0';) {
        size_t len = placeholder_length(at);
        if (len == 0) {
            out->symbols[out->count++] = (uint8_t)*at++;
            continue;
        }
        const gb_slice *value = len == strlen(NAME_PLACEHOLDER) ? claim.name : claim.cluster;
        if (!expand_value(out, value, allows_dots_at(pattern, out->kind, at, len))) {
            return false;
        }
        at += len;
    }
    return true;
}

static bool accepts(gb_name_kind kind, uint16_t symbol, uint8_t c)
{
    if (symbol >= ANY_WITHOUT_DOTS) {
        return is_value_character(kind, symbol == ANY_WITH_DOTS, c);
    }
    return kind == GB_NAME_URI ? symbol == c : gb_text_fold((uint8_t)symbol) == gb_text_fold(c);
}

static bool matches_from(const expansion *pattern, size_t first, gb_slice name)
{
    /* ends[n]: the symbols so far can match exactly the first n bytes of the name. */
    bool ends[GB_IDENTITY_NAME_SIZE_MAX + 1] = {true};
    bool is_possible = true;
    for (size_t i = first; i < pattern->count && is_possible; i++) {
        uint16_t symbol = pattern->symbols[i];
        bool could_start = ends[0];
        ends[0] = false;
        is_possible = false;
        for (size_t n = 1; n <= name.len; n++) {
            bool is_reached = could_start || (symbol >= ANY_WITHOUT_DOTS && ends[n - 1]);
            could_start = ends[n];
            ends[n] = is_reached && accepts(pattern->kind, symbol, name.base[n - 1]);
            is_possible = is_possible || ends[n];
        }
    }
    return ends[name.len];
}

/* `parent` is what follows the "*." of a wildcard name. */
static bool matches_wildcard(const expansion *pattern, gb_slice parent)
{
    for (size_t i = 0; i < pattern->count; i++) {
        if (pattern->symbols[i] == ANY_WITH_DOTS) {
            return matches_from(pattern, i, parent);
        }
        if (pattern->symbols[i] == '.') {
            return i > 0 && matches_from(pattern, i + 1, parent);
        }
    }
    return false;
}

bool gb_identity_matches(const char *pattern, gb_claim claim, gb_name_kind kind, gb_slice name)
{
    if (strcmp(pattern, GB_IDENTITY_GOFER_PATTERN) == 0) {
        return kind == GB_NAME_URI && gb_identity_gofer_uri_matches(name, claim);
    }
    expansion expanded = {.kind = strchr(pattern, ':') != NULL ? GB_NAME_URI : GB_NAME_DNS};
    if (kind != expanded.kind || name.len > GB_IDENTITY_NAME_SIZE_MAX ||
        !expand(&expanded, pattern, claim)) {
        return false;
    }
    if (kind == GB_NAME_DNS && name.len > 2 && gb_text_has_prefix(name, "*.")) {
        return matches_wildcard(&expanded, gb_text_skip(name, 2));
    }
    return matches_from(&expanded, 0, name);
}

bool gb_identity_is_gofer_uri(gb_slice uri)
{
    size_t len = strlen(GOFER_SCHEME);
    return uri.len >= len && gb_text_equal_folded(gb_slice_make(uri.base, len), GOFER_SCHEME);
}

static bool decodes_to(gb_slice part, const gb_slice *value)
{
    size_t len = 0;
    for (size_t i = 0; i < part.len; i++, len++) {
        int c = part.base[i];
        if (c == '/') {
            return false;
        }
        if (c == '%') {
            int high = i + 2 < part.len ? gb_text_hex_digit(part.base[i + 1]) : -1;
            int low = high >= 0 ? gb_text_hex_digit(part.base[i + 2]) : -1;
            if (low < 0) {
                return false;
            }
            c = high * 16 + low;
            i += 2;
        }
        if (value != NULL && (len == value->len || value->base[len] != c)) {
            return false;
        }
    }
    return len > 0 && (value == NULL || len == value->len);
}

bool gb_identity_gofer_uri_matches(gb_slice uri, gb_claim claim)
{
    if (!gb_identity_is_gofer_uri(uri)) {
        return false;
    }
    gb_slice rest = gb_text_skip(uri, strlen(GOFER_SCHEME));
    if (gb_text_has_prefix(rest, "//")) {
        rest = gb_text_skip(rest, 2);
    }
    const uint8_t *slash = memchr(rest.base, '/', rest.len);
    if (slash == NULL) {
        return false;
    }
    gb_slice cluster = gb_slice_make(rest.base, (size_t)(slash - rest.base));
    return decodes_to(cluster, claim.cluster) &&
           decodes_to(gb_text_skip(rest, cluster.len + 1), claim.name);
}
