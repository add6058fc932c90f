/* SPDX-License-Identifier: Apache-2.0 */
/* system_policy.h: the system's TLS policy, for an OpenSSL that was built for another system.
 *
 * The Python wheel carries Debian's OpenSSL. On Red Hat's systems, that one does not find
 * openssl.cnf, and would refuse the settings in it that only Red Hat's OpenSSL knows. */
#ifndef GB_TLS_SYSTEM_POLICY_H
#define GB_TLS_SYSTEM_POLICY_H

#include "tls/credentials.h"

/* Applies `system_default` of the system's openssl.cnf to a new context. Does nothing if OpenSSL
 * has a file of its own, or OPENSSL_CONF is set. With GB_STATIC_PROGRAM, OpenSSL reads no file, so
 * this function applies that one too. Errors: GB_ETLS. */
gb_err gb_system_policy_load(SSL_CTX *context, gb_err_info *info);

#endif
