/* SPDX-License-Identifier: Apache-2.0 */
/* credentials.h: parsed keys and certificates, with the OpenSSL context that uses them. */
#ifndef GB_TRANSPORT_TLS_CREDENTIALS_H
#define GB_TRANSPORT_TLS_CREDENTIALS_H

#include <openssl/ssl.h>

#include "tls/crypto_policy.h"
#include "tls/describe.h"
#include "tls/loaded.h"

typedef struct gb_crl_origin gb_crl_origin;

struct gb_credentials {
    SSL_CTX *context;
    BIO_METHOD *bio_method;
    STACK_OF(X509) * cas;           /* NULL without a CA */
    STACK_OF(X509) * intermediates; /* those in the certificate file; NULL without one */
    STACK_OF(X509_CRL) * crls;      /* NULL without a CRL */
    gb_crl_origin *crl_origins;     /* one for each of `crls` */
    gb_shared_keys shared;
    char key_ids[GB_SHARED_KEYS_MAX][GB_SHORT_ID_SIZE];
};

#endif
