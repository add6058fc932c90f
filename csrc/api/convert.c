/* SPDX-License-Identifier: Apache-2.0 */
/* convert.c: no result depends on the host's locale. */
#include "api/convert.h"

#include "platform/assert.h"
#include "platform/forms.h"
#include "platform/utf8.h"

#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* Digits after the first 768 change a double only by whether any of them is not 0. */
#define SIGNIFICANT_DIGITS_MAX 768
/* Far beyond both the range of a double and the digits that a value can have. */
#define WRITTEN_EXPONENT_MAX 1000000000
#define NUMBER_TEXT_SIZE 48

gb_integer_type gb_integer_type_of(gb_value_type type)
{
    static const gb_integer_type types[GB_VALUE_TYPE_COUNT] = {
        [GB_VALUE_INT] = {8, true},     [GB_VALUE_INT8] = {1, true},
        [GB_VALUE_INT16] = {2, true},   [GB_VALUE_INT32] = {4, true},
        [GB_VALUE_INT64] = {8, true},   [GB_VALUE_UINT8] = {1, false},
        [GB_VALUE_UINT16] = {2, false}, [GB_VALUE_UINT32] = {4, false},
        [GB_VALUE_UINT64] = {8, false},
    };
    return type < GB_VALUE_TYPE_COUNT ? types[type] : (gb_integer_type){0, false};
}

gb_scalar gb_scalar_of(gb_typed_value value)
{
    gb_scalar scalar = {.type = value.type};
    scalar.is_negative = gb_integer_type_of(value.type).is_signed && value.bytes.base[0] >= 0x80;
    scalar.bits = scalar.is_negative ? UINT64_MAX : 0;
    for (size_t i = 0; i < value.bytes.len && i < sizeof scalar.bits; i++) {
        scalar.bits = (scalar.bits & (UINT64_MAX >> 8)) << 8 | value.bytes.base[i];
    }
    return scalar;
}

static bool is_integer(gb_typed_value value)
{
    return gb_integer_type_of(value.type).size > 0;
}

static int64_t signed_of(uint64_t bits)
{
    int64_t number;
    memcpy(&number, &bits, sizeof number);
    return number;
}

static double double_of(uint64_t bits)
{
    double number;
    memcpy(&number, &bits, sizeof number);
    return number;
}

/* ---- From text ------------------------------------------------------------------------------- */

/* Returns whether the sign is a minus. */
static bool take_sign(gb_slice *text)
{
    return !gb_form_take_prefix(text, "+") && gb_form_take_prefix(text, "-");
}

static gb_slice take_digits(gb_slice *text)
{
    size_t count = 0;
    while (count < text->len && gb_form_is_digit(text->base[count])) {
        count++;
    }
    gb_slice digits = gb_slice_make(text->base, count);
    *text = gb_form_part(*text, count, text->len);
    return digits;
}

/* Returns `max` for a number of at least that. */
static uint64_t number_up_to(gb_slice digits, uint64_t max)
{
    uint64_t number = 0;
    for (size_t i = 0; i < digits.len; i++) {
        uint64_t digit = (uint64_t)(digits.base[i] - '0');
        if (number > (max - digit) / 10) {
            return max;
        }
        number = number * 10 + digit;
    }
    return number;
}

static bool parse_int(gb_slice text, int64_t *out)
{
    bool is_negative = take_sign(&text);
    gb_slice digits = take_digits(&text);
    uint64_t magnitude = number_up_to(digits, UINT64_MAX);
    uint64_t max = (uint64_t)INT64_MAX + (is_negative ? 1 : 0);
    if (digits.len == 0 || text.len > 0 || magnitude > max) {
        return false;
    }
    *out = signed_of(is_negative ? 0 - magnitude : magnitude);
    return true;
}

/* Gives strtod the number without a decimal point, which it would read by the locale. */
static double decimal_value(gb_slice whole, gb_slice fraction, int64_t exponent)
{
    char text[SIGNIFICANT_DIGITS_MAX + NUMBER_TEXT_SIZE];
    size_t count = 0;
    bool has_remainder = false;
    exponent -= (int64_t)fraction.len;
    for (size_t i = 0; i < whole.len + fraction.len; i++) {
        uint8_t digit = i < whole.len ? whole.base[i] : fraction.base[i - whole.len];
        if (count == SIGNIFICANT_DIGITS_MAX) {
            has_remainder = has_remainder || digit != '0';
            exponent++;
        } else if (count > 0 || digit != '0') {
            text[count++] = (char)digit;
        }
    }
    (void)snprintf(text + count, sizeof text - count, "%de%" PRId64, has_remainder, exponent - 1);
    return strtod(text, NULL);
}

static bool parse_double(gb_slice text, double *out)
{
    bool is_negative = take_sign(&text);
    gb_slice whole = take_digits(&text);
    gb_slice fraction = gb_form_take_prefix(&text, ".") ? take_digits(&text) : (gb_slice){0};
    int64_t exponent = 0;
    if (gb_form_take_prefix(&text, "e")) {
        int64_t sign = take_sign(&text) ? -1 : 1;
        gb_slice digits = take_digits(&text);
        if (digits.len == 0) {
            return false;
        }
        exponent = sign * (int64_t)number_up_to(digits, WRITTEN_EXPONENT_MAX);
    }
    if (whole.len + fraction.len == 0 || text.len > 0) {
        return false;
    }
    double magnitude = decimal_value(whole, fraction, exponent);
    if (magnitude > DBL_MAX) {
        return false;
    }
    *out = is_negative ? -magnitude : magnitude;
    return true;
}

/* ---- To text --------------------------------------------------------------------------------- */

/* Writes the fewest digits that identify a finite magnitude. Returns the first one's exponent. */
static int shortest_digits(double magnitude, char digits[DBL_DECIMAL_DIG + 1])
{
    char text[NUMBER_TEXT_SIZE];
    for (int precision = 0; precision < DBL_DECIMAL_DIG; precision++) {
        (void)snprintf(text, sizeof text, "%.*e", precision, magnitude);
        if (strtod(text, NULL) == magnitude) {
            break;
        }
        /* Above a power of two, doubles are further apart, so rounding up may identify it. */
        char *last_digit = text + strcspn(text, "e") - 1;
        if (*last_digit < '9') {
            (*last_digit)++;
            if (strtod(text, NULL) == magnitude) {
                break;
            }
        }
    }
    const char *exponent = strrchr(text, 'e');
    GB_ASSERT(exponent != NULL);
    size_t count = 0;
    for (const char *at = text; at < exponent && count < DBL_DECIMAL_DIG; at++) {
        if (gb_form_is_digit((uint8_t)*at)) {
            digits[count++] = *at;
        }
    }
    digits[count] = '\0';
    return (int)strtol(exponent + 1, NULL, 10);
}

/* As Python writes it: 3.0, 0.0001, 1e-05, 1.5e+16. */
static void format_double(double number, char out[NUMBER_TEXT_SIZE])
{
    static const char zeros[] = "000000000000000";
    const char *sign = signbit(number) ? "-" : "";
    if (!isfinite(number)) {
        (void)snprintf(out, NUMBER_TEXT_SIZE, "%s",
                       isnan(number) ? "nan" : (number < 0 ? "-inf" : "inf"));
        return;
    }
    char digits[DBL_DECIMAL_DIG + 1];
    int exponent = shortest_digits(signbit(number) ? -number : number, digits);
    int count = (int)strlen(digits);
    int whole_count = exponent + 1;
    if (exponent < -4 || exponent >= 16) {
        (void)snprintf(out, NUMBER_TEXT_SIZE, "%s%c%s%se%+03d", sign, digits[0],
                       count > 1 ? "." : "", digits + 1, exponent);
    } else if (whole_count <= 0) {
        (void)snprintf(out, NUMBER_TEXT_SIZE, "%s0.%.*s%s", sign, -whole_count, zeros, digits);
    } else if (whole_count >= count) {
        (void)snprintf(out, NUMBER_TEXT_SIZE, "%s%s%.*s.0", sign, digits, whole_count - count,
                       zeros);
    } else {
        (void)snprintf(out, NUMBER_TEXT_SIZE, "%s%.*s.%s", sign, whole_count, digits,
                       digits + whole_count);
    }
}

static gb_slice format_scalar(gb_scalar scalar, char out[NUMBER_TEXT_SIZE])
{
    if (scalar.type == GB_VALUE_BOOL) {
        return gb_slice_from_str(scalar.bits != 0 ? "true" : "false");
    }
    if (scalar.type == GB_VALUE_FLOAT64) {
        format_double(double_of(scalar.bits), out);
    } else if (scalar.is_negative) {
        (void)snprintf(out, NUMBER_TEXT_SIZE, "%" PRId64, signed_of(scalar.bits));
    } else {
        (void)snprintf(out, NUMBER_TEXT_SIZE, "%" PRIu64, scalar.bits);
    }
    return gb_slice_from_str(out);
}

/* ---- The rules ------------------------------------------------------------------------------- */

static bool to_bool(gb_typed_value value, bool *out)
{
    if (value.type == GB_VALUE_STRING) {
        int index = gb_form_word(gb_form_trim_unicode(value.bytes), "false|true|no|yes|off|on|0|1");
        if (index >= 0) {
            *out = index % 2 == 1;
        }
        return index >= 0;
    }
    uint64_t bits = gb_scalar_of(value).bits;
    if ((value.type != GB_VALUE_BOOL && !is_integer(value)) || bits > 1) {
        return false;
    }
    *out = bits == 1;
    return true;
}

static bool to_int(gb_typed_value value, int64_t *out)
{
    if (value.type == GB_VALUE_STRING) {
        return parse_int(gb_form_trim_unicode(value.bytes), out);
    }
    gb_scalar scalar = gb_scalar_of(value);
    if (value.type == GB_VALUE_FLOAT64) {
        double number = double_of(scalar.bits);
        bool is_in_range = number >= -0x1p63 && number < 0x1p63;
        if (!is_in_range || (double)(int64_t)number != number) {
            return false;
        }
        *out = (int64_t)number;
        return true;
    }
    if (!is_integer(value) || (!scalar.is_negative && scalar.bits > INT64_MAX)) {
        return false;
    }
    *out = signed_of(scalar.bits);
    return true;
}

static bool to_double(gb_typed_value value, double *out)
{
    if (value.type == GB_VALUE_STRING) {
        return parse_double(gb_form_trim_unicode(value.bytes), out);
    }
    gb_scalar scalar = gb_scalar_of(value);
    if (value.type == GB_VALUE_FLOAT64) {
        *out = double_of(scalar.bits);
        return true;
    }
    if (!is_integer(value)) {
        return false;
    }
    *out = scalar.is_negative ? (double)signed_of(scalar.bits) : (double)scalar.bits;
    return true;
}

static gb_err to_string(gb_typed_value value, char *out, size_t capacity, size_t *size)
{
    if (value.type == GB_VALUE_BYTES && !gb_utf8_is_valid(value.bytes)) {
        return GB_ETYPE;
    }
    char number[NUMBER_TEXT_SIZE];
    bool is_text = value.type == GB_VALUE_STRING || value.type == GB_VALUE_BYTES;
    gb_slice text = is_text ? value.bytes : format_scalar(gb_scalar_of(value), number);
    if (size != NULL) {
        *size = text.len;
    }
    if (text.len >= capacity) {
        return GB_ETOOBIG;
    }
    gb_form_copy(out, text);
    return GB_OK;
}

gb_err gb_convert(gb_typed_value value, gb_conversion to)
{
    GB_ASSERT(value.type < GB_VALUE_TYPE_COUNT);
    GB_ASSERT(gb_conversion_is_valid(to));
    if (value.bytes.len == 0) {
        /* Its base may be NULL, which memcpy and pointer arithmetic do not allow. */
        value.bytes = gb_slice_from_str("");
    }
    switch (to.kind) {
    case GB_TO_BOOL:
        return to_bool(value, to.out) ? GB_OK : GB_ETYPE;
    case GB_TO_INT:
        return to_int(value, to.out) ? GB_OK : GB_ETYPE;
    case GB_TO_DOUBLE:
        return to_double(value, to.out) ? GB_OK : GB_ETYPE;
    case GB_TO_STRING:
        return to_string(value, to.out, to.capacity, to.size);
    }
    return GB_EINVAL;
}
