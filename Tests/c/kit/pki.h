/* SPDX-License-Identifier: Apache-2.0 */
/* pki.h: certificates, keys and CRLs that a test generates. */
#ifndef GB_TEST_TRANSPORT_PKI_H
#define GB_TEST_TRANSPORT_PKI_H

#include <goferbroke/security.h>
#include <openssl/pem.h>

#include "support/gb_test.h"

/* 32 zero bytes, and 32 bytes of 0x11. */
#define PKI_KEY_A "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
#define PKI_KEY_B "1111111111111111111111111111111111111111111111111111111111111111"

typedef struct pki_certificate {
    X509 *x509;
    EVP_PKEY *key;
    const char *pem;
    const char *key_pem;
} pki_certificate;

/* Zero in a field leaves that part out, or means the default. */
typedef struct pki_request {
    const pki_certificate *issuer; /* default: self-signed */
    const char *name;              /* CN */
    const char *unit;              /* OU */
    const char *names;             /* as in "DNS:a.svc,URI:gofer://test/a" */
    const char *purposes;          /* as in "serverAuth,clientAuth" */
    const char *constraints;       /* on names, as in "permitted;DNS:.svc" */
    bool is_ca;
    long starts_in_s;   /* default: an hour ago */
    long ends_in_s;     /* default: in a day */
    EVP_PKEY *key;      /* taken; default: a new P-256 key */
    const char *key_id; /* in hex; NULL means none */
} pki_request;

/* Everything that these return lives until the process exits. */
const pki_certificate *pki_make(gb_test *t, pki_request request);
const pki_certificate *pki_ca(gb_test *t, const char *name);
/* A CRL that lists `revoked`, and that expired an hour ago. */
const char *pki_crl(gb_test *t, const pki_certificate *ca, const pki_certificate *revoked);
/* As pki_crl, but issued an hour before its next update is due. `revoked` may be NULL. */
const char *pki_crl_due(gb_test *t, const pki_certificate *ca, const pki_certificate *revoked,
                        long due_in_s);
const char *pki_join(gb_test *t, const char *first, const char *second);
/* The certificates in one file. */
#define pki_bundle(...) pki_bundle_of(t, (const pki_certificate *[]){__VA_ARGS__, NULL})
const char *pki_bundle_of(gb_test *t, const pki_certificate *const *list);
/* Frees a memory BIO and returns its content. */
const char *pki_take_text(gb_test *t, BIO *bio);

gb_source pki_source(const char *text);
gb_security_options pki_options(const pki_certificate *ca, const pki_certificate *own);
gb_security_options pki_key_options(const char *keys);

#define expect_contains(text, part)                                                                \
    do {                                                                                           \
        if (strstr(text, part) == NULL) {                                                          \
            gb_test_fail(t, __FILE__, __LINE__, "expected \"%s\" in \"%s\"", part, text);          \
        }                                                                                          \
    } while (0)

#endif
