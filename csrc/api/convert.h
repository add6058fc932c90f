/* SPDX-License-Identifier: Apache-2.0 */
/* convert.h: reads a value as another type. The Swift, Go and Python clients have the same rules,
 * and CONVERSIONS in Tests/conformance/scenarios/clients.py tests all four. */
#ifndef GB_API_CONVERT_H
#define GB_API_CONVERT_H

#include <goferbroke/err.h>
#include <goferbroke/types.h>

/* The bytes are valid for the type, as gb_value_check defines it. */
typedef struct gb_typed_value {
    gb_value_type type;
    gb_slice bytes;
} gb_typed_value;

typedef struct gb_integer_type {
    uint8_t size; /* 0: not an integer type */
    bool is_signed;
} gb_integer_type;

gb_integer_type gb_integer_type_of(gb_value_type type);

typedef struct gb_scalar {
    gb_value_type type;
    bool is_negative; /* only a signed integer */
    uint64_t bits;    /* sign-extended */
} gb_scalar;

/* The bits have a meaning only for a number or a bool. */
gb_scalar gb_scalar_of(gb_typed_value value);

/* The wanted type, and where the result goes. */
typedef struct gb_conversion {
    enum { GB_TO_BOOL, GB_TO_INT, GB_TO_DOUBLE, GB_TO_STRING } kind;
    void *out;
    size_t capacity; /* of a string */
    size_t *size;    /* of a string; may be NULL */
} gb_conversion;

static inline gb_conversion gb_to_bool(bool *out)
{
    return (gb_conversion){.kind = GB_TO_BOOL, .out = out};
}

static inline gb_conversion gb_to_int(int64_t *out)
{
    return (gb_conversion){.kind = GB_TO_INT, .out = out};
}

static inline gb_conversion gb_to_double(double *out)
{
    return (gb_conversion){.kind = GB_TO_DOUBLE, .out = out};
}

static inline gb_conversion gb_to_string(char *out, size_t capacity, size_t *size)
{
    return (gb_conversion){.kind = GB_TO_STRING, .out = out, .capacity = capacity, .size = size};
}

/* A caller may ask for a string's size without a buffer. */
static inline bool gb_conversion_is_valid(gb_conversion to)
{
    return to.out != NULL || (to.kind == GB_TO_STRING && to.capacity == 0);
}

/* Errors: GB_ETYPE, GB_ETOOBIG. `to.out` is unchanged then. */
gb_err gb_convert(gb_typed_value value, gb_conversion to);

#endif
