/* SPDX-License-Identifier: Apache-2.0 */
/* chain.h: finds the chain from a certificate to the highest CA in the CA file, and validates it.
 */
#ifndef GB_TRANSPORT_TLS_CHAIN_H
#define GB_TRANSPORT_TLS_CHAIN_H

#include "tls/credentials.h"
#include "tls/fault.h"

/* The leaf, up to 8 intermediate CAs, and the highest CA. */
#define GB_CHAIN_LENGTH_MAX 10

/* Checks signatures, dates, constraints, strength and revocation. `intermediates` may be NULL.
 * Returns the chain from the leaf up, which the caller frees, or NULL with `fault` set. Of several
 * valid chains it returns the one that expires last. */
STACK_OF(X509) * gb_chain_build(const gb_credentials *credentials, X509 *leaf,
                                STACK_OF(X509) * intermediates, gb_fault *fault);

/* `certificates` may be NULL. */
bool gb_chain_contains(STACK_OF(X509) * certificates, const X509 *wanted);

/* The certificate that expires first, among those from index `first` on. */
X509 *gb_chain_first_to_expire(STACK_OF(X509) * chain, int first);

#endif
