/* SPDX-License-Identifier: Apache-2.0 */
/* bio.h: the memory BIO between OpenSSL and a connection.
 *
 * OpenSSL's own memory BIO never shrinks, and would cost one more copy of all that is sent. This
 * one writes straight into the caller's buffer, and frees its input buffer once that has been read.
 */
#ifndef GB_TRANSPORT_TLS_BIO_H
#define GB_TRANSPORT_TLS_BIO_H

#include <goferbroke/message.h>
#include <openssl/bio.h>

typedef struct gb_bio {
    gb_out input;
    size_t input_offset; /* bytes of `input` that OpenSSL has read */
    gb_slice lent;       /* the caller's bytes, which are read after `input` without a copy */
    gb_out *wire;        /* where output goes; NULL outside gb_bio_attach and gb_bio_detach */
    gb_out held;         /* output without a `wire`, such as an alert while reading */
    bool is_out_of_memory;
} gb_bio;

/* NULL without memory. It must outlive the BIOs that are made with it. */
BIO_METHOD *gb_bio_make_method(void);

/* Initializes `bio`, which must not move, and returns a BIO on it, or NULL without memory. */
BIO *gb_bio_init(gb_bio *bio, const gb_allocator *allocator, const BIO_METHOD *method);
void gb_bio_deinit(gb_bio *bio);

/* Errors: GB_ENOMEM. */
gb_err gb_bio_feed(gb_bio *bio, gb_slice bytes);

static inline bool gb_bio_has_input(const gb_bio *bio)
{
    return bio->input.len > 0 || bio->lent.len > 0;
}

/* Directs output to `wire`, beginning with what was held. */
void gb_bio_attach(gb_bio *bio, gb_out *wire);
void gb_bio_detach(gb_bio *bio);

#endif
