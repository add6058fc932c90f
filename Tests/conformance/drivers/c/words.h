/* SPDX-License-Identifier: Apache-2.0 */
/* words.h: reads and prints the words of the driver protocol. */
#ifndef DRIVER_WORDS_H
#define DRIVER_WORDS_H

#include <goferbroke/goferbroke.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT(slice) (int)(slice).len, (const char *)(slice).base

static inline void require(bool condition, const char *failure)
{
    if (!condition) {
        (void)fprintf(stderr, "%s\n", failure);
        exit(1);
    }
}

static inline bool is(gb_slice slice, const char *text)
{
    return slice.len == strlen(text) && (slice.len == 0 || !memcmp(slice.base, text, slice.len));
}

static inline uint64_t number(const char *word)
{
    return strtoull(word, NULL, 10);
}

/* Decodes in place, and appends a NUL. */
static inline gb_slice from_hex(char *word)
{
    size_t size = strlen(word) / 2;
    for (size_t i = 0; i < size; i++) {
        char digits[] = {word[2 * i], word[2 * i + 1], 0};
        word[i] = (char)strtoul(digits, NULL, 16);
    }
    word[size] = 0;
    return gb_slice_make(word, size);
}

static inline void put_hex(gb_slice bytes)
{
    for (size_t i = 0; i < bytes.len; i++) {
        printf("%02x", ((const unsigned char *)bytes.base)[i]);
    }
}

#endif
