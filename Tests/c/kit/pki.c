/* SPDX-License-Identifier: Apache-2.0 */
/* pki.c: generates credentials with OpenSSL, so that no private key is committed. */
#ifndef GB_WITHOUT_TLS

#include "kit/pki.h"

#include <openssl/x509v3.h>

#define HOUR_S 3600L

static pki_certificate certificates[1024];
static size_t certificate_count;
static char texts[1 << 21];
static size_t texts_len;

const char *pki_take_text(gb_test *t, BIO *bio)
{
    char *text = texts + texts_len;
    int len = BIO_read(bio, text, (int)(sizeof texts - texts_len - 1));
    expect_true(len > 0 && BIO_eof(bio));
    texts_len += (size_t)len + 1;
    BIO_free(bio);
    return text;
}

const char *pki_join(gb_test *t, const char *first, const char *second)
{
    BIO *bio = BIO_new(BIO_s_mem());
    (void)BIO_puts(bio, first);
    (void)BIO_puts(bio, second);
    return pki_take_text(t, bio);
}

static void add_to_subject(gb_test *t, X509 *x509, const char *field, const char *value)
{
    if (value != NULL) {
        X509_NAME *subject = X509_NAME_dup(X509_get_subject_name(x509));
        expect_true(X509_NAME_add_entry_by_txt(subject, field, MBSTRING_UTF8,
                                               (const unsigned char *)value, -1, -1, 0));
        expect_true(X509_set_subject_name(x509, subject) == 1);
        X509_NAME_free(subject);
    }
}

static void add_extension(gb_test *t, X509 *x509, int nid, const char *value)
{
    if (value != NULL) {
        X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, nid, value);
        expect_true(X509_add_ext(x509, extension, -1));
        X509_EXTENSION_free(extension);
    }
}

const pki_certificate *pki_make(gb_test *t, pki_request request)
{
    expect_true(certificate_count < sizeof certificates / sizeof certificates[0]);
    pki_certificate *made = &certificates[certificate_count++];
    const pki_certificate *issuer = request.issuer != NULL ? request.issuer : made;
    made->key = request.key != NULL ? request.key : EVP_EC_gen("P-256");
    X509 *x509 = made->x509 = X509_new();
    expect_true(X509_set_version(x509, X509_VERSION_3));
    expect_true(ASN1_INTEGER_set(X509_get_serialNumber(x509), (long)certificate_count));
    expect_not_null(X509_gmtime_adj(X509_getm_notBefore(x509),
                                    request.starts_in_s != 0 ? request.starts_in_s : -HOUR_S));
    expect_not_null(X509_gmtime_adj(X509_getm_notAfter(x509),
                                    request.ends_in_s != 0 ? request.ends_in_s : 24 * HOUR_S));
    add_to_subject(t, x509, "OU", request.unit);
    add_to_subject(t, x509, "CN", request.name);
    expect_true(X509_set_issuer_name(x509, X509_get_subject_name(issuer->x509)));
    expect_true(X509_set_pubkey(x509, made->key));
    add_extension(t, x509, NID_basic_constraints, request.is_ca ? "critical,CA:TRUE" : NULL);
    add_extension(t, x509, NID_subject_alt_name, request.names);
    add_extension(t, x509, NID_ext_key_usage, request.purposes);
    add_extension(t, x509, NID_name_constraints, request.constraints);
    add_extension(t, x509, NID_subject_key_identifier, request.key_id);
    expect_true(X509_sign(x509, issuer->key, EVP_sha256()) > 0);

    BIO *bio = BIO_new(BIO_s_mem());
    expect_true(PEM_write_bio_X509(bio, x509));
    made->pem = pki_take_text(t, bio);
    bio = BIO_new(BIO_s_mem());
    expect_true(PEM_write_bio_PrivateKey(bio, made->key, NULL, NULL, 0, NULL, NULL));
    made->key_pem = pki_take_text(t, bio);
    return made;
}

const pki_certificate *pki_ca(gb_test *t, const char *name)
{
    return pki_make(t, (pki_request){.name = name, .is_ca = true, .ends_in_s = 48 * HOUR_S});
}

const char *pki_crl_due(gb_test *t, const pki_certificate *ca, const pki_certificate *revoked,
                        long due_in_s)
{
    X509_CRL *crl = X509_CRL_new();
    ASN1_TIME *issued = X509_gmtime_adj(NULL, due_in_s - HOUR_S);
    ASN1_TIME *due = X509_gmtime_adj(NULL, due_in_s);
    expect_true(X509_CRL_set_issuer_name(crl, X509_get_subject_name(ca->x509)));
    expect_true(X509_CRL_set1_lastUpdate(crl, issued) && X509_CRL_set1_nextUpdate(crl, due));
    if (revoked != NULL) {
        X509_REVOKED *entry = X509_REVOKED_new();
        expect_true(X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(revoked->x509)));
        expect_true(X509_REVOKED_set_revocationDate(entry, issued) &&
                    X509_CRL_add0_revoked(crl, entry));
    }
    expect_true(X509_CRL_sign(crl, ca->key, EVP_sha256()) > 0);
    BIO *bio = BIO_new(BIO_s_mem());
    expect_true(PEM_write_bio_X509_CRL(bio, crl));
    ASN1_TIME_free(issued);
    ASN1_TIME_free(due);
    X509_CRL_free(crl);
    return pki_take_text(t, bio);
}

const char *pki_crl(gb_test *t, const pki_certificate *ca, const pki_certificate *revoked)
{
    return pki_crl_due(t, ca, revoked, -HOUR_S);
}

const char *pki_bundle_of(gb_test *t, const pki_certificate *const *list)
{
    BIO *bio = BIO_new(BIO_s_mem());
    for (; *list != NULL; list++) {
        (void)BIO_puts(bio, (*list)->pem);
    }
    return pki_take_text(t, bio);
}

gb_source pki_source(const char *text)
{
    return (gb_source){.bytes = gb_slice_from_str(text)};
}

gb_security_options pki_options(const pki_certificate *ca, const pki_certificate *own)
{
    return (gb_security_options){.size = sizeof(gb_security_options),
                                 .ca = pki_source(ca->pem),
                                 .certificate = pki_source(own != NULL ? own->pem : NULL),
                                 .key = pki_source(own != NULL ? own->key_pem : NULL)};
}

gb_security_options pki_key_options(const char *keys)
{
    return (gb_security_options){.size = sizeof(gb_security_options),
                                 .cluster_keys = pki_source(keys)};
}

#endif
