/* SPDX-License-Identifier: Apache-2.0 */
/* OpenSSL 3, as the system has it. These are the headers that Swift code uses. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

/* ASN1_STRING, which is also ASN1_TIME and ASN1_INTEGER, is opaque since OpenSSL 4. Swift can then
 * name only pointers to it. */
typedef ASN1_STRING *gb_asn1_pointer;
typedef const ASN1_STRING *gb_asn1_const_pointer;

static inline ASN1_STRING *gb_asn1_from_raw(void *raw)
{
    return (ASN1_STRING *)raw;
}
