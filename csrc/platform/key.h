/* SPDX-License-Identifier: Apache-2.0 */
/* key.h: describes a configuration key, and reads its value into a field of a struct. */
#ifndef GB_PLATFORM_KEY_H
#define GB_PLATFORM_KEY_H

#include <goferbroke/types.h>

typedef enum gb_key_form {
    GB_FORM_STRING, /* may be empty */
    GB_FORM_NAME,   /* must not be empty */
    GB_FORM_HOST,
    GB_FORM_PORT,
    GB_FORM_SEEDS,
    GB_FORM_ADDRESSES,
    GB_FORM_TAGS,
    GB_FORM_BOOLEAN,
    GB_FORM_NEGATED, /* a boolean whose field holds the opposite */
    GB_FORM_CHOICE,  /* the field holds the index of the chosen name */
    GB_FORM_INTEGER,
    GB_FORM_SIZE,
    GB_FORM_DURATION,
    GB_FORM_MILLISECONDS, /* a duration whose unit is optional */
    GB_FORM_FLOAT,
    GB_FORM_MILLIONTHS, /* a float whose field is an integer */
} gb_key_form;

typedef struct gb_config_key {
    const char *name;
    gb_key_form form;
    size_t offset; /* of its field, in the struct that its table describes */
    size_t size;
    const char *initial; /* the default */
    const char *min;     /* of a choice: its words, separated by '|' */
    const char *max;
} gb_config_key;

/* Reads a number, a boolean or a choice. Returns false for text of another form or out of range.
 * A double holds every integer within the ranges of the keys exactly. */
bool gb_key_read(const gb_config_key *key, gb_slice text, double *out);
/* Stores a result of gb_key_read in the key's field. */
void gb_key_store(const gb_config_key *key, void *field, double value);

#endif
