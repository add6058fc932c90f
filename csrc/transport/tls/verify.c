/* SPDX-License-Identifier: Apache-2.0 */
/* verify.c: chains, revocation, purposes, roles and names. */
#ifndef GB_WITHOUT_TLS

#include "transport/tls/verify.h"

#include <stdarg.h>
#include <stdio.h>

#include "platform/utf8.h"
#include "transport/tls/describe.h"
#include "transport/tls/text.h"

#define INTERMEDIATES_MAX 8
/* Names are cut to this size, so that the rest of a text fits. */
#define SHOWN_SIZE 64

__attribute__((format(printf, 4, 5))) static bool
refuse(gb_fault *fault, int x509_error, const char *advice, const char *format, ...)
{
    fault->reason =
        x509_error == X509_V_ERR_HOSTNAME_MISMATCH ? GB_REFUSAL_IDENTITY : GB_REFUSAL_CERTIFICATE;
    fault->x509_error = x509_error;
    fault->advice = advice;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(fault->text, sizeof fault->text, format, arguments);
    va_end(arguments);
    return false;
}

static bool refuse_dates(gb_fault *fault, int error, const X509 *certificate, bool is_leaf)
{
    const char *whose = is_leaf ? "" : "depends on a CA that ";
    char time[GB_TIME_TEXT_SIZE];
    if (error == X509_V_ERR_CERT_HAS_EXPIRED) {
        gb_x509_describe_time(X509_get0_notAfter(certificate), time);
        return refuse(fault, error, is_leaf ? "renew it" : "renew the CA",
                      "%shas expired (valid until %s)", whose, time);
    }
    gb_x509_describe_time(X509_get0_notBefore(certificate), time);
    return refuse(fault, error, "check this machine's clock", "%sis not yet valid (valid from %s)",
                  whose, time);
}

bool gb_verify_dates(const X509 *leaf, gb_fault *fault)
{
    if (X509_cmp_current_time(X509_get0_notBefore(leaf)) > 0) {
        return refuse_dates(fault, X509_V_ERR_CERT_NOT_YET_VALID, leaf, true);
    }
    if (X509_cmp_current_time(X509_get0_notAfter(leaf)) < 0) {
        return refuse_dates(fault, X509_V_ERR_CERT_HAS_EXPIRED, leaf, true);
    }
    return true;
}

static void explain_chain_error(X509_STORE_CTX *context, X509 *leaf, gb_fault *fault)
{
    int error = X509_STORE_CTX_get_error(context);
    const X509 *culprit = X509_STORE_CTX_get_current_cert(context);
    char issuer[SHOWN_SIZE];
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
    case X509_V_ERR_CERT_NOT_YET_VALID:
        (void)refuse_dates(fault, error, culprit != NULL ? culprit : leaf,
                           X509_STORE_CTX_get_error_depth(context) == 0);
        break;
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        (void)refuse(fault, error, "use one that the cluster's CA issued", "is self-signed");
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        gb_x509_describe_name(X509_get_issuer_name(leaf), issuer, sizeof issuer);
        (void)refuse(fault, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
                     "add that CA to the CA file, or append the intermediate CAs",
                     "is from another CA, which is not trusted (issuer %s)", issuer);
        break;
    case X509_V_ERR_EE_KEY_TOO_SMALL:
    case X509_V_ERR_CA_KEY_TOO_SMALL:
    case X509_V_ERR_CA_MD_TOO_WEAK:
        (void)refuse(fault, error, "use P-256 or RSA 2048, and SHA-256", "is too weak (%s)",
                     X509_verify_cert_error_string(error));
        break;
    default:
        error = error == X509_V_OK ? X509_V_ERR_UNSPECIFIED : error;
        (void)refuse(fault, error, "check it with `openssl verify`", "cannot be verified (%s)",
                     X509_verify_cert_error_string(error));
    }
}

/* Returns the chain, or NULL with `fault` set. `cas` is the only source of trust. */
static STACK_OF(X509) *
    try_chain(STACK_OF(X509) * cas, X509 *leaf, STACK_OF(X509) * intermediates, gb_fault *fault)
{
    STACK_OF(X509) *chain = NULL;
    (void)refuse(fault, X509_V_ERR_OUT_OF_MEM, "try again", "cannot be verified (out of memory)");
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    if (context != NULL && X509_STORE_CTX_init(context, NULL, leaf, intermediates) == 1) {
        X509_STORE_CTX_set0_trusted_stack(context, cas);
        /* An intermediate CA in the bundle is trusted without its root. */
        X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN);
        X509_STORE_CTX_set_depth(context, INTERMEDIATES_MAX);
        X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context),
                                         GB_OPENSSL_SECURITY_LEVEL);
        if (X509_verify_cert(context) == 1) {
            chain = X509_STORE_CTX_get1_chain(context);
        } else {
            explain_chain_error(context, leaf, fault);
        }
    }
    X509_STORE_CTX_free(context);
    return chain;
}

static bool is_issued_by(X509 *certificate, X509 *ca)
{
    return X509_check_issued(ca, certificate) == X509_V_OK &&
           X509_verify(certificate, X509_get0_pubkey(ca)) == 1;
}

static X509 *find_issuer(STACK_OF(X509) * cas, X509 *certificate)
{
    for (int i = 0; i < sk_X509_num(cas); i++) {
        if (is_issued_by(certificate, sk_X509_value(cas, i))) {
            return sk_X509_value(cas, i);
        }
    }
    return NULL;
}

static STACK_OF(X509) *
    build_chain(STACK_OF(X509) * cas, X509 *leaf, STACK_OF(X509) * intermediates, gb_fault *fault)
{
    STACK_OF(X509) *chain = try_chain(cas, leaf, intermediates, fault);
    if (chain != NULL || fault->x509_error != X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY) {
        return chain;
    }
    /* During a rotation two CAs may have one name. If the certificate does not identify its CA's
     * key, OpenSSL tries only the first of them. */
    X509 *issuer = find_issuer(cas, leaf);
    STACK_OF(X509) *only = issuer != NULL ? sk_X509_new_null() : NULL;
    if (only != NULL && sk_X509_push(only, issuer) > 0) {
        chain = try_chain(only, leaf, NULL, fault);
    }
    sk_X509_free(only);
    return chain;
}

/* OpenSSL's own CRL check would refuse every peer once a CRL has expired or a CA has none. A NULL
 * `issuer` is looked up among the trusted CAs. */
static bool is_revoked(const gb_credentials *credentials, X509 *certificate, X509 *issuer)
{
    for (int i = 0; i < sk_X509_CRL_num(credentials->crls); i++) {
        X509_CRL *crl = sk_X509_CRL_value(credentials->crls, i);
        X509_REVOKED *entry = NULL;
        if (X509_CRL_get0_by_cert(crl, &entry, certificate) != 1) {
            continue;
        }
        issuer = issuer != NULL ? issuer : find_issuer(credentials->cas, certificate);
        if (issuer != NULL && X509_CRL_verify(crl, X509_get0_pubkey(issuer)) == 1) {
            return true;
        }
    }
    return false;
}

static bool check_revocation(const gb_credentials *credentials, STACK_OF(X509) * chain,
                             gb_fault *fault)
{
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (is_revoked(credentials, sk_X509_value(chain, i), sk_X509_value(chain, i + 1))) {
            return refuse(fault, X509_V_ERR_CERT_REVOKED, "issue a new one", "%shas been revoked",
                          i == 0 ? "" : "depends on a CA that ");
        }
    }
    return true;
}

/* The role in the subject's OU, which only client certificates have. The lesser role wins. */
static gb_access client_role(const X509 *leaf)
{
    const X509_NAME *subject = X509_get_subject_name(leaf);
    gb_access role = GB_ACCESS_NONE;
    int i = -1;
    while ((i = X509_NAME_get_index_by_NID(subject, NID_organizationalUnitName, i)) >= 0) {
        unsigned char *unit = NULL;
        int len =
            ASN1_STRING_to_UTF8(&unit, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, i)));
        gb_slice text = gb_slice_make(unit, len > 0 ? (size_t)len : 0);
        /* An OU that cannot be read must not make its certificate a member's. */
        if (len < 0 || gb_text_equal_folded(text, "read-only")) {
            role = GB_ACCESS_READ_ONLY;
        } else if (role == GB_ACCESS_NONE && gb_text_equal_folded(text, "read-write")) {
            role = GB_ACCESS_READ_WRITE;
        }
        OPENSSL_free(unit);
    }
    return role;
}

static bool check_purpose(STACK_OF(X509) * chain, int purpose, gb_fault *fault)
{
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (X509_check_purpose(sk_X509_value(chain, i), purpose, i > 0) <= 0) {
            return refuse(fault, X509_V_ERR_INVALID_PURPOSE,
                          "issue it with serverAuth and clientAuth (cert-manager: `usages: "
                          "[server auth, client auth]`)",
                          "%slacks the %s", i == 0 ? "" : "depends on a CA that ",
                          purpose == X509_PURPOSE_SSL_CLIENT ? "client purpose (clientAuth)"
                                                             : "server purpose (serverAuth)");
        }
    }
    return true;
}

static bool refuse_name(const gb_security *security, const X509 *leaf, gb_claim claim,
                        bool is_about_uri, gb_fault *fault)
{
    char names[SHOWN_SIZE];
    gb_x509_describe_alternative_names(leaf, names, sizeof names);
    gb_slice name = claim.name != NULL ? *claim.name : gb_slice_make("", 0);
    int name_len = (int)gb_utf8_cut(name, SHOWN_SIZE / 2);
    char node[SHOWN_SIZE] = "";
    if (name_len > 0) {
        (void)snprintf(node, sizeof node, "node \"%.*s\"", name_len, (const char *)name.base);
    }
    if (is_about_uri) {
        gb_slice cluster = gb_slice_from_str(security->settings.cluster);
        return refuse(fault, X509_V_ERR_HOSTNAME_MISMATCH,
                      "use the names in its gofer:// URI, or issue a new one",
                      "is for %s, not for %s%scluster \"%.*s\"", names, node,
                      name_len > 0 ? " of " : "", (int)gb_utf8_cut(cluster, SHOWN_SIZE / 2),
                      security->settings.cluster);
    }
    return refuse(fault, X509_V_ERR_HOSTNAME_MISMATCH, "change the pattern or the certificate",
                  "does not match the identity pattern %.64s%s%s (it has %s)",
                  security->settings.identity, name_len > 0 ? " for " : "", node,
                  names[0] != '\0' ? names : "no DNS or URI name");
}

/* An empty `pattern` checks only the gofer:// URI. */
static bool check_names(const gb_security *security, const char *pattern, const X509 *leaf,
                        const gb_slice *name, gb_fault *fault)
{
    gb_slice cluster = gb_slice_from_str(security->settings.cluster);
    gb_claim claim = {.cluster = cluster.len > 0 ? &cluster : NULL, .name = name};
    int found = 0;
    GENERAL_NAMES *names = X509_get_ext_d2i(leaf, NID_subject_alt_name, &found, NULL);
    /* -1 means that there is no such extension. Names that cannot be read may hide a URI. */
    bool has_uri = names == NULL && found != -1;
    bool is_uri_matched = false;
    bool is_pattern_matched = pattern[0] == '\0';
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        gb_name_kind kind;
        gb_slice text;
        if (!gb_x509_read_alternative_name(sk_GENERAL_NAME_value(names, i), &kind, &text)) {
            continue;
        }
        if (kind == GB_NAME_URI && gb_identity_is_gofer_uri(text)) {
            has_uri = true;
            is_uri_matched = is_uri_matched || gb_identity_gofer_uri_matches(text, claim);
        }
        is_pattern_matched = is_pattern_matched || gb_identity_matches(pattern, claim, kind, text);
    }
    GENERAL_NAMES_free(names);
    if (has_uri && !is_uri_matched) {
        return refuse_name(security, leaf, claim, true, fault);
    }
    return is_pattern_matched || refuse_name(security, leaf, claim, false, fault);
}

bool gb_verify_name(const gb_security *security, const X509 *leaf, const gb_slice *name,
                    gb_fault *fault)
{
    return check_names(security, security->settings.identity, leaf, name, fault);
}

static bool check_node(const gb_security *security, STACK_OF(X509) * chain, bool is_member,
                       gb_fault *fault)
{
    const X509 *leaf = sk_X509_value(chain, 0);
    gb_access role = client_role(leaf);
    if (role != GB_ACCESS_NONE) {
        return refuse(fault, X509_V_ERR_INVALID_PURPOSE, "make one with `gofer cert issue`",
                      "is a client certificate (OU=%s), which a node cannot use",
                      role == GB_ACCESS_READ_ONLY ? "read-only" : "read-write");
    }
    return check_purpose(chain, X509_PURPOSE_SSL_SERVER, fault) &&
           (!is_member || check_purpose(chain, X509_PURPOSE_SSL_CLIENT, fault)) &&
           gb_verify_name(security, leaf, NULL, fault);
}

static gb_access check_client(const gb_security *security, STACK_OF(X509) * chain, gb_fault *fault)
{
    if (!check_purpose(chain, X509_PURPOSE_SSL_CLIENT, fault) ||
        !check_names(security, "", sk_X509_value(chain, 0), NULL, fault)) {
        return GB_ACCESS_NONE;
    }
    gb_access role = client_role(sk_X509_value(chain, 0));
    if (role != GB_ACCESS_NONE) {
        return role;
    }
    if (check_node(security, chain, true, fault)) {
        return GB_ACCESS_READ_WRITE;
    }
    if (security->settings.identity[0] == '\0') {
        return GB_ACCESS_READ_ONLY;
    }
    /* An identity pattern means that the CA also serves workloads that are not ours. */
    (void)refuse(fault, X509_V_ERR_HOSTNAME_MISMATCH, "make one with `gofer cert client`",
                 "is not a member's under the identity pattern, and has neither OU=read-only nor "
                 "OU=read-write");
    return GB_ACCESS_NONE;
}

bool gb_verify_certificate(const gb_security *security, X509 *leaf, STACK_OF(X509) * intermediates,
                           gb_certificate_use use, gb_verified *out, gb_fault *fault)
{
    STACK_OF(X509) *chain = build_chain(security->credentials->cas, leaf, intermediates, fault);
    bool is_good = chain != NULL && check_revocation(security->credentials, chain, fault);
    gb_access access = GB_ACCESS_NONE;
    if (is_good && use == GB_USE_CLIENT) {
        access = check_client(security, chain, fault);
        is_good = access != GB_ACCESS_NONE;
    } else if (is_good) {
        is_good = check_node(security, chain, use == GB_USE_MEMBER, fault);
    }
    if (!is_good) {
        sk_X509_pop_free(chain, X509_free);
        return false;
    }
    *out = (gb_verified){.chain = chain, .access = access};
    return true;
}

X509 *gb_chain_first_to_expire(STACK_OF(X509) * chain, int first)
{
    X509 *earliest = sk_X509_value(chain, first);
    for (int i = first + 1; i < sk_X509_num(chain); i++) {
        X509 *other = sk_X509_value(chain, i);
        if (ASN1_TIME_compare(X509_get0_notAfter(other), X509_get0_notAfter(earliest)) < 0) {
            earliest = other;
        }
    }
    return earliest;
}

#endif
