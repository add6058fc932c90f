/* SPDX-License-Identifier: Apache-2.0 */
/* stream.h: blocking reads and writes on a client's socket, with or without TLS. */
#ifndef GB_TRANSPORT_CLIENT_STREAM_H
#define GB_TRANSPORT_CLIENT_STREAM_H

#include "tls/session.h"

typedef struct gb_stream {
    int fd;                  /* owned; -1: not connected */
    gb_tls_session *session; /* NULL: plain */
    gb_out wire;             /* records to be sent */
    gb_tls_failure failure;  /* why a function returned GB_ETLS */
} gb_stream;

void gb_stream_init(gb_stream *stream, const gb_allocator *allocator);
void gb_stream_deinit(gb_stream *stream);

/* Runs the handshake. Errors: those of reading and writing. */
gb_err gb_stream_start_tls(gb_stream *stream, gb_security *security, uint64_t deadline);

/* Writes all of `bytes`. Errors: GB_EPIPE, GB_ETIMEDOUT, GB_EIO, GB_ETLS, GB_ENOMEM. */
gb_err gb_stream_write(gb_stream *stream, gb_slice bytes, uint64_t deadline);

/* Reads at least one byte. Errors: GB_ETIMEDOUT (it may be called again), GB_EOF, GB_ECONNRESET,
 * GB_EIO, GB_ETLS, GB_ENOMEM. */
gb_err gb_stream_read(gb_stream *stream, uint8_t *out, size_t capacity, size_t *size,
                      uint64_t deadline);

#endif
