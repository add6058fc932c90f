/* SPDX-License-Identifier: Apache-2.0 */
/* first_bytes.h: tells from the first bytes of a connection which protocol it uses, so that one
 * port can serve TLS and plain TCP. */
#ifndef GB_TRANSPORT_NET_FIRST_BYTES_H
#define GB_TRANSPORT_NET_FIRST_BYTES_H

#include <goferbroke/types.h>

/* This many bytes always decide. */
#define GB_FIRST_BYTES_MAX 8

typedef enum gb_protocol {
    GB_PROTOCOL_UNDECIDED,
    GB_PROTOCOL_PLAIN, /* a GoferBroke frame */
    GB_PROTOCOL_TLS,   /* a handshake record of any TLS version */
    GB_PROTOCOL_HTTP,  /* as a rule a load balancer's health check */
    GB_PROTOCOL_UNKNOWN,
} gb_protocol;

/* Start with all zeros. */
typedef struct gb_first_bytes {
    uint8_t size;
    uint8_t bytes[GB_FIRST_BYTES_MAX]; /* of the calls that returned GB_PROTOCOL_UNDECIDED */
} gb_first_bytes;

/* Looks at the stored bytes followed by `more`, and stores `more` only if they do not decide. The
 * result does not depend on how the stream is split. */
gb_protocol gb_first_bytes_add(gb_first_bytes *first, gb_slice more);

#endif
