/* SPDX-License-Identifier: Apache-2.0 */
/* credentials.h: parsed keys and certificates, with the OpenSSL context that uses them. */
#ifndef GB_TRANSPORT_TLS_CREDENTIALS_H
#define GB_TRANSPORT_TLS_CREDENTIALS_H

#include <openssl/ssl.h>

#include "transport/tls/loaded.h"

/* Eight hexadecimal digits and a NUL. */
#define GB_SHORT_ID_SIZE 9
/* OpenSSL's level 2 is 112 bits: RSA keys of at least 2,048 bits, and no SHA-1 signatures. */
#define GB_OPENSSL_SECURITY_LEVEL 2

struct gb_credentials {
    SSL_CTX *context;
    BIO_METHOD *bio_method;
    STACK_OF(X509) * cas;      /* NULL without a CA */
    STACK_OF(X509_CRL) * crls; /* NULL without a CRL */
    gb_shared_keys shared;
    char key_ids[GB_SHARED_KEYS_MAX][GB_SHORT_ID_SIZE];
};

#endif
