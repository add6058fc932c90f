/* SPDX-License-Identifier: Apache-2.0 */
/* values.c: converts between C types and the big-endian bytes of values. */
#include <goferbroke/values.h>

#include "platform/bytes.h"

typedef struct integer_type {
    uint8_t size; /* 0: not an integer type */
    bool is_signed;
} integer_type;

static integer_type integer_type_of(gb_value_type type)
{
    static const integer_type types[GB_VALUE_TYPE_COUNT] = {
        [GB_VALUE_INT] = {8, true},     [GB_VALUE_INT8] = {1, true},
        [GB_VALUE_INT16] = {2, true},   [GB_VALUE_INT32] = {4, true},
        [GB_VALUE_INT64] = {8, true},   [GB_VALUE_UINT8] = {1, false},
        [GB_VALUE_UINT16] = {2, false}, [GB_VALUE_UINT32] = {4, false},
        [GB_VALUE_UINT64] = {8, false},
    };
    return type < GB_VALUE_TYPE_COUNT ? types[type] : (integer_type){0, false};
}

/* ---- Setting --------------------------------------------------------------------------------- */

static gb_err set(gb_node *node, const char *group, const char *key, gb_value_type type,
                  const void *value, size_t size, uint64_t ttl_ms)
{
    if (node == NULL) {
        return GB_EINVAL;
    }
    return gb_node_set(node, GB_LANE_USER, gb_slice_from_str(group), gb_slice_from_str(key), type,
                       gb_slice_make(value, size), ttl_ms);
}

gb_err gb_node_set_string(gb_node *node, const char *group, const char *key, const char *value,
                          uint64_t ttl_ms)
{
    return value == NULL ? GB_EINVAL
                         : set(node, group, key, GB_VALUE_STRING, value, strlen(value), ttl_ms);
}

gb_err gb_node_set_bytes(gb_node *node, const char *group, const char *key, const void *value,
                         size_t size, uint64_t ttl_ms)
{
    return value == NULL && size > 0 ? GB_EINVAL
                                     : set(node, group, key, GB_VALUE_BYTES, value, size, ttl_ms);
}

/* `bits` is the value in two's complement. */
static gb_err set_integer(gb_node *node, const char *group, const char *key, gb_value_type type,
                          uint64_t bits, bool is_negative, uint64_t ttl_ms)
{
    integer_type integer = integer_type_of(type);
    if (integer.size == 0 || (is_negative && !integer.is_signed)) {
        return GB_ETYPE;
    }
    uint64_t max = UINT64_MAX >> (64 - 8 * integer.size + (integer.is_signed ? 1 : 0));
    if ((is_negative ? ~bits : bits) > max) {
        return GB_ETYPE;
    }
    uint8_t bytes[8];
    gb_store_be64(bytes, bits);
    return set(node, group, key, type, bytes + 8 - integer.size, integer.size, ttl_ms);
}

gb_err gb_node_set_int(gb_node *node, const char *group, const char *key, gb_value_type type,
                       int64_t value, uint64_t ttl_ms)
{
    return set_integer(node, group, key, type, (uint64_t)value, value < 0, ttl_ms);
}

gb_err gb_node_set_uint(gb_node *node, const char *group, const char *key, gb_value_type type,
                        uint64_t value, uint64_t ttl_ms)
{
    return set_integer(node, group, key, type, value, false, ttl_ms);
}

gb_err gb_node_set_double(gb_node *node, const char *group, const char *key, double value,
                          uint64_t ttl_ms)
{
    uint64_t bits;
    uint8_t bytes[8];
    memcpy(&bits, &value, sizeof bits);
    gb_store_be64(bytes, bits);
    return set(node, group, key, GB_VALUE_FLOAT64, bytes, sizeof bytes, ttl_ms);
}

gb_err gb_node_set_bool(gb_node *node, const char *group, const char *key, bool value,
                        uint64_t ttl_ms)
{
    uint8_t byte = value ? 1 : 0;
    return set(node, group, key, GB_VALUE_BOOL, &byte, 1, ttl_ms);
}

/* ---- Reading --------------------------------------------------------------------------------- */

/* On success the caller releases `*record`, which `view` points into. */
static gb_err get(gb_node *node, const char *member, const char *group, const char *key,
                  gb_record **record, gb_delta *view)
{
    if (node == NULL) {
        return GB_EINVAL;
    }
    gb_slice name = member != NULL ? gb_slice_from_str(member) : gb_node_name(node);
    gb_err err = gb_node_get(node, name, GB_LANE_USER, gb_slice_from_str(group),
                             gb_slice_from_str(key), record, NULL);
    if (err == GB_OK) {
        gb_record_view(*record, view);
    }
    return err;
}

typedef struct scalar {
    gb_value_type type;
    bool is_negative; /* only a signed integer */
    uint64_t bits;    /* sign-extended */
} scalar;

static gb_err get_scalar(gb_node *node, const char *member, const char *group, const char *key,
                         scalar *out)
{
    gb_record *record;
    gb_delta view;
    gb_err err = get(node, member, group, key, &record, &view);
    if (err != GB_OK) {
        return err;
    }
    out->type = view.type;
    out->is_negative = integer_type_of(view.type).is_signed && view.value.base[0] >= 0x80;
    out->bits = out->is_negative ? UINT64_MAX : 0;
    for (size_t i = 0; i < view.value.len && i < sizeof out->bits; i++) {
        out->bits = (out->bits & (UINT64_MAX >> 8)) << 8 | view.value.base[i];
    }
    gb_node_record_release(node, record);
    return GB_OK;
}

gb_err gb_node_get_int(gb_node *node, const char *member, const char *group, const char *key,
                       int64_t *out)
{
    scalar value;
    gb_err err = get_scalar(node, member, group, key, &value);
    if (err != GB_OK) {
        return err;
    }
    if (integer_type_of(value.type).size == 0 || (!value.is_negative && value.bits > INT64_MAX)) {
        return GB_ETYPE;
    }
    memcpy(out, &value.bits, sizeof *out);
    return GB_OK;
}

gb_err gb_node_get_uint(gb_node *node, const char *member, const char *group, const char *key,
                        uint64_t *out)
{
    scalar value;
    gb_err err = get_scalar(node, member, group, key, &value);
    if (err != GB_OK) {
        return err;
    }
    if (integer_type_of(value.type).size == 0 || value.is_negative) {
        return GB_ETYPE;
    }
    *out = value.bits;
    return GB_OK;
}

gb_err gb_node_get_double(gb_node *node, const char *member, const char *group, const char *key,
                          double *out)
{
    scalar value;
    gb_err err = get_scalar(node, member, group, key, &value);
    if (err != GB_OK) {
        return err;
    }
    if (value.type != GB_VALUE_FLOAT64) {
        return GB_ETYPE;
    }
    memcpy(out, &value.bits, sizeof *out);
    return GB_OK;
}

gb_err gb_node_get_bool(gb_node *node, const char *member, const char *group, const char *key,
                        bool *out)
{
    scalar value;
    gb_err err = get_scalar(node, member, group, key, &value);
    if (err != GB_OK) {
        return err;
    }
    if (value.type != GB_VALUE_BOOL) {
        return GB_ETYPE;
    }
    *out = value.bits != 0;
    return GB_OK;
}

static gb_err copy_value(const gb_delta *view, gb_value_type type, uint8_t *out, size_t capacity,
                         size_t *size)
{
    if (view->type != type) {
        return GB_ETYPE;
    }
    if (size != NULL) {
        *size = view->value.len;
    }
    if (view->value.len + (type == GB_VALUE_STRING ? 1 : 0) > capacity) {
        return GB_ETOOBIG;
    }
    if (view->value.len > 0) {
        memcpy(out, view->value.base, view->value.len);
    }
    if (type == GB_VALUE_STRING) {
        out[view->value.len] = '\0';
    }
    return GB_OK;
}

static gb_err get_copy(gb_node *node, const char *member, const char *group, const char *key,
                       gb_value_type type, void *out, size_t capacity, size_t *size)
{
    gb_record *record;
    gb_delta view;
    gb_err err = get(node, member, group, key, &record, &view);
    if (err == GB_OK) {
        err = copy_value(&view, type, out, capacity, size);
        gb_node_record_release(node, record);
    }
    return err;
}

gb_err gb_node_get_string(gb_node *node, const char *member, const char *group, const char *key,
                          char *out, size_t capacity, size_t *size)
{
    return get_copy(node, member, group, key, GB_VALUE_STRING, out, capacity, size);
}

gb_err gb_node_get_bytes(gb_node *node, const char *member, const char *group, const char *key,
                         void *out, size_t capacity, size_t *size)
{
    return get_copy(node, member, group, key, GB_VALUE_BYTES, out, capacity, size);
}
