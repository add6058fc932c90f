/* SPDX-License-Identifier: Apache-2.0 */
/* verify.h: decides what a certificate proves. The same checks apply to a peer in the handshake, to
 * a peer after a reload, and to the node's own certificate. */
#ifndef GB_TRANSPORT_TLS_VERIFY_H
#define GB_TRANSPORT_TLS_VERIFY_H

#include "tls/chain.h"

typedef enum gb_certificate_use {
    GB_USE_MEMBER, /* on the gossip port, in either direction */
    GB_USE_SERVER, /* a node on its client port */
    GB_USE_CLIENT,
} gb_certificate_use;

typedef struct gb_verified {
    STACK_OF(X509) * chain; /* from the leaf to the highest trusted CA; the caller frees it */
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

#endif
