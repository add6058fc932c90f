/* SPDX-License-Identifier: Apache-2.0 */
/* revocation.h: which of a node's revocation lists apply, and what they revoke.
 *
 * OpenSSL's own check is not used, because it refuses every peer once a list is outdated or a CA
 * has none. */
#ifndef GB_TRANSPORT_TLS_REVOCATION_H
#define GB_TRANSPORT_TLS_REVOCATION_H

#include "tls/credentials.h"

/* Reads the lists into `security->credentials`, whose CAs and intermediates must be loaded, and
 * describes them in `security->revocations`. Errors: GB_ETLS, GB_ENOMEM. */
gb_err gb_revocation_load(gb_security *security, const gb_sources *sources, gb_err_info *info);

/* Whether a list that `issuer` signed revokes `certificate`. */
bool gb_revocation_applies(const gb_credentials *credentials, X509 *certificate,
                           const X509 *issuer);

/* Whether a list names the key of `ca`, but has another signature. */
bool gb_revocation_is_forged(const gb_credentials *credentials, X509 *ca);

/* Writes "KEY:SERIAL,…" for the chain, which gb_security_is_revoked reads. KEY is the id of the
 * issuer's public key, because two CAs may share a name and serial numbers. */
void gb_revocation_format_serials(STACK_OF(X509) * chain, char *out, size_t capacity);

#endif
