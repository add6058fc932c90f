/* SPDX-License-Identifier: Apache-2.0 */
/* verify.h: decides what a certificate proves. The same checks apply to a peer in the handshake, to
 * a peer after a reload, and to the node's own certificate. */
#ifndef GB_TRANSPORT_TLS_VERIFY_H
#define GB_TRANSPORT_TLS_VERIFY_H

#include "transport/tls/credentials.h"

typedef enum gb_certificate_use {
    GB_USE_MEMBER, /* on the gossip port, in either direction */
    GB_USE_SERVER, /* a node on its client port */
    GB_USE_CLIENT,
} gb_certificate_use;

typedef struct gb_fault {
    uint8_t reason;     /* GB_REFUSAL_… */
    int x509_error;     /* X509_V_ERR_…, from which OpenSSL chooses the alert */
    char text[200];     /* continues "the certificate ", as in "has expired" */
    const char *advice; /* for the certificate's owner; static */
} gb_fault;

typedef struct gb_verified {
    STACK_OF(X509) * chain; /* from the leaf to the trusted CA; the caller frees it */
    gb_access access;       /* with GB_USE_CLIENT */
} gb_verified;

/* Checks the chain, revocation, the purposes, and the names with any node name. `intermediates` may
 * be NULL. Sets `out` on success, and `fault` otherwise. */
bool gb_verify_certificate(const gb_security *security, X509 *leaf, STACK_OF(X509) * intermediates,
                           gb_certificate_use use, gb_verified *out, gb_fault *fault);

/* Checks the gofer:// URIs and the identity pattern. A NULL `name` matches any. */
bool gb_verify_name(const gb_security *security, const X509 *leaf, const gb_slice *name,
                    gb_fault *fault);

/* Checks only the validity period. */
bool gb_verify_dates(const X509 *leaf, gb_fault *fault);

/* The certificate that expires first, among those from index `first` on. */
X509 *gb_chain_first_to_expire(STACK_OF(X509) * chain, int first);

#endif
