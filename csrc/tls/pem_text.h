/* SPDX-License-Identifier: Apache-2.0 */
/* pem_text.h: finds the blocks of PEM text as people save it. It needs no OpenSSL.
 *
 * Text between blocks is skipped unless it may hold a credential in another format, and every block
 * must be complete. Error texts give line numbers and never the content. */
#ifndef GB_TRANSPORT_TLS_PEM_TEXT_H
#define GB_TRANSPORT_TLS_PEM_TEXT_H

#include <goferbroke/err.h>
#include <goferbroke/types.h>

/* A set of kinds is the sum of its members. Blocks of other kinds are GB_PEM_OTHER. */
typedef enum gb_pem_kind {
    GB_PEM_OTHER = 0,
    GB_PEM_CERTIFICATE = 1,
    GB_PEM_KEY = 2,
    GB_PEM_CRL = 4,
} gb_pem_kind;

typedef struct gb_pem_block {
    gb_pem_kind kind;
    gb_slice label; /* what follows "-----BEGIN ", with the final dashes */
    gb_slice body;  /* the lines between the first and the last */
    unsigned line;  /* the number of the first line */
    bool is_encrypted;
} gb_pem_block;

typedef gb_err (*gb_pem_visitor)(void *user, const gb_pem_block *block, gb_err_info *info);

/* Calls `visit` for each block, and stops at its first error. At least one block must be of a kind
 * in the set `wanted`. Errors: GB_ETLS, and those of `visit`. */
gb_err gb_pem_scan(gb_slice text, unsigned wanted, gb_pem_visitor visit, void *user,
                   gb_err_info *info);

/* Writes the block in the strict layout of RFC 7468, and returns its size. That may exceed
 * `capacity`, beyond which nothing is written. Returns 0 if the body is not base64. */
size_t gb_pem_write_block(const gb_pem_block *block, uint8_t *out, size_t capacity);

/* Reports that the block's content cannot be read, and returns GB_ETLS. */
gb_err gb_pem_fail_damaged(const gb_pem_block *block, gb_err_info *info);

#endif
