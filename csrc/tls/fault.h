/* SPDX-License-Identifier: Apache-2.0 */
/* fault.h: why a certificate is refused, and what its owner can do. */
#ifndef GB_TRANSPORT_TLS_FAULT_H
#define GB_TRANSPORT_TLS_FAULT_H

#include <goferbroke/security.h>
#include <openssl/x509.h>

/* Names in a fault's text are cut to this size, so that the rest of the text fits. */
#define GB_FAULT_NAME_SIZE 64

typedef struct gb_fault {
    uint8_t reason;     /* GB_REFUSAL_… */
    int x509_error;     /* X509_V_ERR_…, from which OpenSSL chooses the alert */
    char text[200];     /* continues "the certificate ", as in "has expired" */
    const char *advice; /* for the certificate's owner; static */
} gb_fault;

/* Always returns false. */
__attribute__((format(printf, 4, 5))) bool
gb_fault_set(gb_fault *fault, int x509_error, const char *advice, const char *format, ...);

/* For X509_V_ERR_CERT_HAS_EXPIRED and X509_V_ERR_CERT_NOT_YET_VALID. Always returns false. */
bool gb_fault_set_dates(gb_fault *fault, int x509_error, const X509 *certificate, bool is_leaf);

#endif
