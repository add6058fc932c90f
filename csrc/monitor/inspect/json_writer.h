/* SPDX-License-Identifier: Apache-2.0 */
/* json_writer.h: writes JSON text into a buffer that grows up to a limit.
 *
 * `key` is the name of the value in the open object: ASCII that needs no escape. It is NULL in an
 * array, at the top level, and after gb_json_put_key. After a failure nothing more is written, so
 * the caller checks `err` once at the end. */
#ifndef GB_TRANSPORT_INSPECT_JSON_WRITER_H
#define GB_TRANSPORT_INSPECT_JSON_WRITER_H

#include <goferbroke/alloc.h>
#include <goferbroke/err.h>
#include <goferbroke/types.h>

/* Several times the largest report. */
#define GB_JSON_SIZE_MAX ((size_t)1024 * 1024)

/* Set `allocator`, and zero the rest. */
typedef struct gb_json_writer {
    const gb_allocator *allocator;
    uint8_t *bytes; /* the caller frees it */
    size_t size;
    size_t capacity;
    bool needs_comma;
    gb_err err; /* GB_ENOMEM, or GB_ETOOBIG beyond GB_JSON_SIZE_MAX */
} gb_json_writer;

/* `bracket` is '{' or '[', and then '}' or ']'. */
void gb_json_open(gb_json_writer *w, const char *key, char bracket);
void gb_json_close(gb_json_writer *w, char bracket);

/* These four take any bytes, and write U+FFFD for each one that is not part of valid UTF-8. */
void gb_json_put_key(gb_json_writer *w, gb_slice key);
void gb_json_put_slice(gb_json_writer *w, const char *key, gb_slice text);
void gb_json_put_text(gb_json_writer *w, const char *key, const char *text);
/* One string that joins the parts. */
void gb_json_put_parts(gb_json_writer *w, const char *key, const gb_slice *parts, size_t count);

void gb_json_put_null(gb_json_writer *w, const char *key);
void gb_json_put_bool(gb_json_writer *w, const char *key, bool value);
void gb_json_put_uint(gb_json_writer *w, const char *key, uint64_t value);
/* Writes `millionths` / 1,000,000. The decimal point does not depend on the locale. */
void gb_json_put_millionths(gb_json_writer *w, const char *key, uint64_t millionths);
/* Milliseconds since 1970 as RFC 3339 in UTC, limited to the years 1 to 9999. */
void gb_json_put_time(gb_json_writer *w, const char *key, int64_t time_ms);

#endif
