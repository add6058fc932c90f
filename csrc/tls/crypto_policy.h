/* SPDX-License-Identifier: Apache-2.0 */
/* crypto_policy.h: narrows the system's OpenSSL policy to what a node needs, and never widens it.
 */
#ifndef GB_TRANSPORT_TLS_CRYPTO_POLICY_H
#define GB_TRANSPORT_TLS_CRYPTO_POLICY_H

#include <goferbroke/err.h>
#include <openssl/ssl.h>
#include <stdbool.h>

/* OpenSSL's level 2 is 112 bits: RSA keys of at least 2,048 bits, and no SHA-1 signatures. */
#define GB_OPENSSL_SECURITY_LEVEL 2

/* `context` must still have the settings that it was created with, which are the system's.
 * Errors: GB_ETLS (the policy allows no cipher suite that these credentials can use). */
gb_err gb_crypto_policy_apply(SSL_CTX *context, bool has_shared_key, gb_err_info *info);

#endif
