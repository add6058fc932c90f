/* SPDX-License-Identifier: Apache-2.0 */
/* json_reader.h: reads JSON text (RFC 8259) value by value, without allocation or recursion.
 *
 * After a failure every function returns zero or false, so the caller checks gb_json_finish once at
 * the end. */
#ifndef GB_TRANSPORT_INSPECT_JSON_READER_H
#define GB_TRANSPORT_INSPECT_JSON_READER_H

#include <goferbroke/types.h>

#include <string.h>

/* The nesting of a value that is skipped. */
#define GB_JSON_DEPTH_MAX 32

typedef struct gb_json_reader {
    gb_slice text;
    size_t at;
    bool is_first; /* an object or array has just begun, so no comma follows */
    bool has_failed;
    uint8_t key[16]; /* the beginning of the latest key */
    size_t key_size;
} gb_json_reader;

/* `text` is not copied, and must stay valid while the reader is in use. */
gb_json_reader gb_json_read(gb_slice text);
/* Whether the text was valid and has been read to its end. */
bool gb_json_finish(gb_json_reader *r);

/* `bracket` is '{' or '['. */
void gb_json_enter(gb_json_reader *r, char bracket);
/* These go to the next value of an array or object, or leave it and return false. The second skips
 * the fields whose value is null. */
bool gb_json_next_item(gb_json_reader *r);
bool gb_json_next_field(gb_json_reader *r);
/* Whether that field has this key, which must fit into `r->key`. */
static inline bool gb_json_is_field(const gb_json_reader *r, const char *key)
{
    size_t size = strlen(key);
    return size <= sizeof r->key && r->key_size == size && memcmp(r->key, key, size) == 0;
}

/* Decodes a string into `out`, and fails if it is longer than `capacity`. */
gb_slice gb_json_get_string(gb_json_reader *r, uint8_t *out, size_t capacity);
/* Fails unless the number is written as digits only, and fits. */
uint64_t gb_json_get_uint(gb_json_reader *r);
/* Passes over one value of any type. */
void gb_json_skip(gb_json_reader *r);

#endif
