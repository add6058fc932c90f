/* SPDX-License-Identifier: Apache-2.0 */
/* pem.h: reads certificates, private keys and CRLs from PEM text.
 *
 * Blocks of other kinds and text between blocks are skipped, but every block must be complete. The
 * caller frees `*out`, also after an error. Errors: GB_ETLS, GB_ENOMEM. */
#ifndef GB_TRANSPORT_TLS_PEM_H
#define GB_TRANSPORT_TLS_PEM_H

#include <openssl/x509.h>

#include "tls/sources.h"

/* At least one certificate, in file order. */
gb_err gb_pem_read_certificates(const gb_sources *sources, gb_source_id id, STACK_OF(X509) * *out,
                                gb_err_info *info);
/* At least one CRL. */
gb_err gb_pem_read_crls(const gb_sources *sources, STACK_OF(X509_CRL) * *out, gb_err_info *info);
/* Exactly one key, decrypted with the key password if necessary. */
gb_err gb_pem_read_key(const gb_sources *sources, EVP_PKEY **out, gb_err_info *info);

#endif
