/* SPDX-License-Identifier: Apache-2.0 */
#include "monitor/inspect/json_reader.h"

#include "platform/utf8.h"

gb_json_reader gb_json_read(gb_slice text)
{
    return (gb_json_reader){.text = text};
}

static void require(gb_json_reader *r, bool condition)
{
    r->has_failed = r->has_failed || !condition;
}

/* The next byte; -1 at the end and after a failure. */
static int peek(const gb_json_reader *r)
{
    return r->has_failed || r->at == r->text.len ? -1 : r->text.base[r->at];
}

static bool take(gb_json_reader *r, int byte)
{
    bool is_there = peek(r) == byte;
    r->at += is_there ? 1 : 0;
    return is_there;
}

static int take_any(gb_json_reader *r)
{
    int byte = peek(r);
    require(r, byte >= 0);
    r->at += byte >= 0 ? 1 : 0;
    return byte;
}

static bool is_space(int byte)
{
    return byte == ' ' || byte == '\n' || byte == '\r' || byte == '\t';
}

static inline void skip_space(gb_json_reader *r)
{
    while (is_space(peek(r))) {
        r->at++;
    }
}

static inline bool take_token(gb_json_reader *r, const char *token)
{
    skip_space(r);
    size_t size = strlen(token);
    bool is_there = !r->has_failed && size <= r->text.len - r->at &&
                    memcmp(r->text.base + r->at, token, size) == 0;
    r->at += is_there ? size : 0;
    return is_there;
}

bool gb_json_finish(gb_json_reader *r)
{
    skip_space(r);
    return !r->has_failed && r->at == r->text.len;
}

/* ---- Strings --------------------------------------------------------------------------------- */

static uint32_t take_code_unit(gb_json_reader *r)
{
    uint32_t unit = 0;
    for (int i = 0; i < 4; i++) {
        int c = take_any(r);
        int digit = c >= '0' && c <= '9'   ? c - '0'
                    : c >= 'a' && c <= 'f' ? c - 'a' + 10
                    : c >= 'A' && c <= 'F' ? c - 'A' + 10
                                           : -1;
        require(r, digit >= 0);
        unit = unit << 4 | ((uint32_t)digit & 0xF);
    }
    return unit;
}

/* The character that follows a backslash. */
static uint32_t take_escape(gb_json_reader *r)
{
    static const char letters[] = "\"\\/bfnrt";
    static const char meanings[] = "\"\\/\b\f\n\r\t";
    for (size_t i = 0; letters[i] != '\0'; i++) {
        if (take(r, letters[i])) {
            return (uint8_t)meanings[i];
        }
    }
    require(r, take(r, 'u'));
    uint32_t high = take_code_unit(r);
    if (high < 0xD800 || high > 0xDFFF) {
        return high;
    }
    require(r, high < 0xDC00 && take(r, '\\') && take(r, 'u'));
    uint32_t low = take_code_unit(r);
    require(r, low >= 0xDC00 && low <= 0xDFFF);
    return 0x10000 + ((high & 0x3FF) << 10 | (low & 0x3FF));
}

static size_t encode_utf8(uint32_t character, uint8_t out[4])
{
    static const uint8_t leads[] = {0x00, 0xC0, 0xE0, 0xF0};
    size_t last = character < 0x80 ? 0 : character < 0x800 ? 1 : character < 0x10000 ? 2 : 3;
    for (size_t i = last; i > 0; i--) {
        out[i] = (uint8_t)(0x80 | (character & 0x3F));
        character >>= 6;
    }
    out[0] = (uint8_t)(leads[last] | character);
    return last + 1;
}

/* Takes the ASCII characters that need no decoding. Most strings have no others. */
static size_t take_plain(gb_json_reader *r, uint8_t *out, size_t capacity)
{
    const gb_slice text = r->text;
    size_t size = 0;
    for (size_t at = r->at; at < text.len; at++, size++) {
        uint8_t byte = text.base[at];
        if (byte < 0x20 || byte >= 0x80 || byte == '"' || byte == '\\') {
            break;
        }
        if (size < capacity) {
            out[size] = byte;
        }
    }
    r->at += size;
    return size;
}

/* Returns the decoded size, and writes as much as fits. */
static size_t take_string(gb_json_reader *r, uint8_t *out, size_t capacity)
{
    require(r, take_token(r, "\""));
    size_t size = r->has_failed ? 0 : take_plain(r, out, capacity);
    if (take(r, '"')) {
        return size;
    }
    size_t rest = r->at;
    while (!r->has_failed && !take(r, '"')) {
        int byte = take_any(r);
        require(r, byte >= 0x20);
        uint8_t bytes[4] = {(uint8_t)byte};
        size_t count = byte == '\\' ? encode_utf8(take_escape(r), bytes) : 1;
        for (size_t i = 0; i < count; i++, size++) {
            if (size < capacity) {
                out[size] = bytes[i];
            }
        }
    }
    /* Outside of strings, the grammar allows only ASCII. */
    require(r,
            !r->has_failed && gb_utf8_is_valid(gb_slice_make(r->text.base + rest, r->at - rest)));
    return size;
}

gb_slice gb_json_get_string(gb_json_reader *r, uint8_t *out, size_t capacity)
{
    size_t size = take_string(r, out, capacity);
    require(r, size <= capacity);
    return gb_slice_make(out, r->has_failed ? 0 : size);
}

/* ---- Numbers --------------------------------------------------------------------------------- */

static bool is_digit(int byte)
{
    return byte >= '0' && byte <= '9';
}

static bool is_at_digit(const gb_json_reader *r)
{
    return is_digit(peek(r));
}

/* A fraction or an exponent fails later, in place of the comma or bracket that must follow. */
uint64_t gb_json_get_uint(gb_json_reader *r)
{
    skip_space(r);
    require(r, is_at_digit(r));
    if (r->has_failed || take(r, '0')) {
        return 0;
    }
    uint64_t value = 0;
    size_t at = r->at;
    for (; at < r->text.len && is_digit(r->text.base[at]); at++) {
        uint64_t digit = (uint64_t)(r->text.base[at] - '0');
        if (value >= UINT64_MAX / 10 && value > (UINT64_MAX - digit) / 10) {
            r->has_failed = true;
            return 0;
        }
        value = value * 10 + digit;
    }
    r->at = at;
    return value;
}

static void skip_digits(gb_json_reader *r)
{
    require(r, is_at_digit(r));
    while (is_at_digit(r)) {
        r->at++;
    }
}

static void skip_number(gb_json_reader *r)
{
    (void)take(r, '-');
    if (!take(r, '0')) {
        skip_digits(r);
    }
    if (take(r, '.')) {
        skip_digits(r);
    }
    if (take(r, 'e') || take(r, 'E')) {
        (void)(take(r, '+') || take(r, '-'));
        skip_digits(r);
    }
}

/* ---- Objects and arrays ---------------------------------------------------------------------- */

void gb_json_enter(gb_json_reader *r, char bracket)
{
    skip_space(r);
    require(r, take(r, bracket));
    r->is_first = true;
}

static inline bool next(gb_json_reader *r, const char *closing)
{
    bool was_first = r->is_first;
    r->is_first = false;
    if (take_token(r, closing)) {
        return false;
    }
    require(r, was_first || take_token(r, ","));
    return !r->has_failed;
}

bool gb_json_next_item(gb_json_reader *r)
{
    return next(r, "]");
}

bool gb_json_next_field(gb_json_reader *r)
{
    while (next(r, "}")) {
        r->key_size = take_string(r, r->key, sizeof r->key);
        require(r, take_token(r, ":"));
        if (!take_token(r, "null")) {
            return !r->has_failed;
        }
    }
    return false;
}

void gb_json_skip(gb_json_reader *r)
{
    bool is_object[GB_JSON_DEPTH_MAX];
    size_t depth = 0;
    do {
        skip_space(r);
        int byte = peek(r);
        if ((byte == '{' || byte == '[') && depth < GB_JSON_DEPTH_MAX) {
            is_object[depth++] = byte == '{';
            gb_json_enter(r, (char)byte);
        } else if (byte == '"') {
            (void)take_string(r, NULL, 0);
        } else if (!take_token(r, "null") && !take_token(r, "true") && !take_token(r, "false")) {
            skip_number(r); /* also fails for a bracket beyond the limit */
        }
        while (depth > 0 &&
               !(is_object[depth - 1] ? gb_json_next_field(r) : gb_json_next_item(r))) {
            depth--;
        }
    } while (depth > 0);
}
