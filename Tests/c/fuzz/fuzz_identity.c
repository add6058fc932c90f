/* SPDX-License-Identifier: Apache-2.0 */
/* Identity matching against a second implementation that backtracks, and gofer:// URIs against an
 * encoder.
 *
 * Input: the pattern, the cluster, the node's name and the certificate's name, separated by line
 * feeds. In the pattern, the bytes 1 and 2 stand for {name} and {cluster}, and 3 for "s://". */
#include <ctype.h>
#include <stdio.h>

#include "platform/assert.h"
#include "tls/identity.h"

#define FIELD_SIZE_MAX 24

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

typedef struct model {
    const char *pattern;
    bool is_uri;
    gb_claim claim;
    gb_slice name;
} model;

static gb_slice take_field(gb_slice *input, size_t max)
{
    size_t len = 0;
    while (len < input->len && len < max && input->base[len] != '\n') {
        len++;
    }
    gb_slice field = gb_slice_make(input->base, len);
    len += len < input->len;
    *input = gb_slice_make(input->base + len, input->len - len);
    return field;
}

static bool is_one_of(uint8_t c, const char *others)
{
    return isalnum(c) || (c != 0 && strchr(others, c) != NULL);
}

static size_t encode(gb_slice value, char *out)
{
    size_t len = 0;
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.base[i];
        len += (size_t)snprintf(out + len, 4, is_one_of(c, "-._~") ? "%c" : "%%%02X", c);
    }
    return len;
}

static bool may_have_dots(const model *m, const char *start, const char *end)
{
    if (!m->is_uri) {
        return start == m->pattern && *end == '\0';
    }
    const char *scheme_end = strstr(m->pattern, "://");
    if (scheme_end == NULL || start == scheme_end + 3) {
        return scheme_end == NULL || *end == '/' || *end == '\0';
    }
    return start > scheme_end &&
           memchr(scheme_end + 3, '/', (size_t)(start - scheme_end - 3)) != NULL;
}

static bool is_same(const model *m, uint8_t a, uint8_t b)
{
    return m->is_uri ? a == b : tolower(a) == tolower(b);
}

static bool is_value(const model *m, const gb_slice *value, gb_slice part)
{
    char encoded[3 * FIELD_SIZE_MAX + 1];
    gb_slice wanted = value != NULL ? *value : part;
    if (value != NULL && m->is_uri) {
        wanted = gb_slice_make(encoded, encode(*value, encoded));
    }
    for (size_t i = 0; i < part.len && wanted.len == part.len; i++) {
        if (!is_same(m, wanted.base[i], part.base[i])) {
            return false;
        }
    }
    return wanted.len == part.len;
}

static bool model_matches(const model *m, const char *at, size_t offset)
{
    if (*at == '\0' || offset == m->name.len) {
        return *at == '\0' && offset == m->name.len;
    }
    if (*at != '{') {
        return is_same(m, (uint8_t)*at, m->name.base[offset]) &&
               model_matches(m, at + 1, offset + 1);
    }
    const char *end = at + strcspn(at, "}") + 1;
    const gb_slice *value = at[1] == 'n' ? m->claim.name : m->claim.cluster;
    for (size_t next = offset + 1; next <= m->name.len; next++) {
        uint8_t c = m->name.base[next - 1];
        if (c == '.' ? !may_have_dots(m, at, end) : !is_one_of(c, m->is_uri ? "-_~%" : "-_")) {
            return false;
        }
        if (is_value(m, value, gb_slice_make(m->name.base + offset, next - offset)) &&
            model_matches(m, end, next)) {
            return true;
        }
    }
    return false;
}

/* A wildcard must match exactly if the name does with the pattern's first label in its place. */
static void check_wildcard(const model *m, bool matches)
{
    char name[(GB_IDENTITY_PLACEHOLDERS_MAX + 6) * FIELD_SIZE_MAX];
    size_t len = 0;
    for (const char *at = m->pattern; *at != '\0'; at++) {
        gb_slice part = gb_slice_make(at, 1);
        if (*at == '{') {
            const gb_slice *value = at[1] == 'n' ? m->claim.name : m->claim.cluster;
            part = value != NULL ? *value : gb_slice_from_str("x");
            at += strcspn(at, "}");
        }
        memcpy(name + len, part.base, part.len);
        len += part.len;
    }
    const char *dot = memchr(name, '.', len);
    len = dot != NULL ? (size_t)(dot - name) : len;
    memcpy(name + len, m->name.base + 1, m->name.len - 1);
    model concrete = *m;
    concrete.name = gb_slice_make(name, len + m->name.len - 1);
    GB_ASSERT(matches == (len > 0 && model_matches(&concrete, m->pattern, 0)));
}

static void check_gofer_uri(gb_slice cluster, gb_slice node, gb_slice other)
{
    char text[8 * FIELD_SIZE_MAX] = "gofer://";
    size_t len = strlen(text);
    len += encode(cluster, text + len);
    text[len++] = '/';
    gb_slice uri = gb_slice_make(text, len + encode(node, text + len));
    bool is_valid = cluster.len > 0 && node.len > 0;
    GB_ASSERT(gb_identity_is_gofer_uri(uri));
    GB_ASSERT(gb_identity_gofer_uri_matches(uri, (gb_claim){&cluster, &node}) == is_valid);
    GB_ASSERT(gb_identity_gofer_uri_matches(uri, (gb_claim){NULL, &other}) ==
              (is_valid && gb_slice_equal(other, node)));
    GB_ASSERT(gb_identity_gofer_uri_matches(uri, (gb_claim){&other, NULL}) ==
              (is_valid && gb_slice_equal(other, cluster)));

    len = strlen("gofer://");
    memcpy(text + len, other.base, other.len);
    uri.len = len + other.len;
    GB_ASSERT(!gb_identity_gofer_uri_matches(uri, (gb_claim){&cluster, &node}) ||
              gb_identity_gofer_uri_matches(uri, (gb_claim){0}));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    gb_slice input = gb_slice_make(data, size);
    gb_slice shorthand = take_field(&input, FIELD_SIZE_MAX);
    gb_slice cluster = take_field(&input, FIELD_SIZE_MAX);
    gb_slice node = take_field(&input, FIELD_SIZE_MAX);
    gb_slice name = take_field(&input, (size_t)2 * FIELD_SIZE_MAX);
    check_gofer_uri(cluster, node, name);

    char pattern[10 * FIELD_SIZE_MAX] = "";
    for (size_t i = 0, len = 0; i < shorthand.len; i++) {
        const char literal[] = {(char)shorthand.base[i], '\0'};
        const char *const parts[] = {literal, "{name}", "{cluster}", "s://"};
        len += (size_t)snprintf(pattern + len, sizeof pattern - len, "%s",
                                parts[shorthand.base[i] < 4 ? shorthand.base[i] : 0]);
    }
    /* The gofer pattern is matched as a gofer URI, which check_gofer_uri covers. */
    if (gb_identity_validate(pattern, NULL) != GB_OK ||
        strcmp(pattern, GB_IDENTITY_GOFER_PATTERN) == 0) {
        return 0;
    }
    bool matches_exactly = false;
    for (int any = 0; any < 4; any++) {
        model m = {.pattern = pattern,
                   .is_uri = strchr(pattern, ':') != NULL,
                   .name = name,
                   .claim = {any & 1 ? NULL : &cluster, any & 2 ? NULL : &node}};
        bool matches =
            gb_identity_matches(pattern, m.claim, m.is_uri ? GB_NAME_URI : GB_NAME_DNS, name);
        GB_ASSERT(
            !gb_identity_matches(pattern, m.claim, m.is_uri ? GB_NAME_DNS : GB_NAME_URI, name));
        if (!m.is_uri && name.len > 2 && memcmp(name.base, "*.", 2) == 0) {
            check_wildcard(&m, matches);
        } else {
            GB_ASSERT(matches == model_matches(&m, pattern, 0));
        }
        /* The handshake's check with any name must never refuse a peer whose name is right. */
        matches_exactly = any == 0 ? matches : matches_exactly;
        GB_ASSERT(matches || !matches_exactly);
    }
    return 0;
}
