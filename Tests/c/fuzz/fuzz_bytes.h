/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz_bytes.h: reads numbers from a fuzzer's input. After its end they are 0. */
#ifndef GB_FUZZ_BYTES_H
#define GB_FUZZ_BYTES_H

#include <stddef.h>
#include <stdint.h>

typedef struct fuzz_bytes {
    const uint8_t *at;
    size_t left;
} fuzz_bytes;

static inline uint8_t take_u8(fuzz_bytes *b)
{
    if (b->left == 0) {
        return 0;
    }
    b->left--;
    return *b->at++;
}

#endif
