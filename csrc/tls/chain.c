/* SPDX-License-Identifier: Apache-2.0 */
/* chain.c: searches the possible paths, and has OpenSSL validate each one.
 *
 * OpenSSL's own search does not fit a CA file. It either needs a root, or stops at the lowest
 * trusted CA and skips the rules of those above it. It also tries only one of several CAs with the
 * same name, as they exist during a rotation. */
#ifndef GB_WITHOUT_TLS

#include "tls/chain.h"

#include "tls/describe.h"
#include "tls/revocation.h"

/* These bound the work that an unauthenticated peer can cause with its certificates. */
#define STEPS_MAX 128
#define PATHS_MAX 16

/* Ordered from worst to best. */
typedef enum outcome {
    OUTCOME_UNRELATED, /* no path with correct signatures leads to the CA file */
    OUTCOME_REFUSED,
    OUTCOME_VALID,
} outcome;

typedef struct search {
    const gb_credentials *credentials;
    STACK_OF(X509) * presented;
    X509 *path[GB_CHAIN_LENGTH_MAX];
    int length;
    int step_count;
    int path_count;
    STACK_OF(X509) * best;
    gb_fault *fault;
    bool has_fault; /* the first refusal is reported */
} search;

static bool is_root(X509 *certificate)
{
    return (X509_get_extension_flags(certificate) & EXFLAG_SS) != 0;
}

bool gb_chain_contains(STACK_OF(X509) * certificates, const X509 *wanted)
{
    for (int i = 0; i < sk_X509_num(certificates); i++) {
        if (X509_cmp(sk_X509_value(certificates, i), wanted) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_on_path(const search *s, const X509 *wanted)
{
    for (int i = 0; i < s->length; i++) {
        if (X509_cmp(s->path[i], wanted) == 0) {
            return true;
        }
    }
    return false;
}

/* From the top down, so that only keys that a trusted CA has signed are used. */
static bool has_correct_signatures(const search *s)
{
    for (int i = s->length - 1; i > 0; i--) {
        if (X509_verify(s->path[i - 1], X509_get0_pubkey(s->path[i])) != 1) {
            return false;
        }
    }
    return true;
}

static bool explain(X509_STORE_CTX *context, gb_fault *fault)
{
    int error = X509_STORE_CTX_get_error(context);
    const char *reason = X509_verify_cert_error_string(error);
    const X509 *culprit = X509_STORE_CTX_get_current_cert(context);
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return gb_fault_set_dates(fault, error,
                                  culprit != NULL ? culprit : X509_STORE_CTX_get0_cert(context),
                                  X509_STORE_CTX_get_error_depth(context) == 0);
    case X509_V_ERR_EE_KEY_TOO_SMALL:
    case X509_V_ERR_CA_KEY_TOO_SMALL:
    case X509_V_ERR_CA_MD_TOO_WEAK:
        if (X509_VERIFY_PARAM_get_auth_level(X509_STORE_CTX_get0_param(context)) >
            GB_OPENSSL_SECURITY_LEVEL) {
            return gb_fault_set(fault, error, "use stronger keys and signatures in the whole chain",
                                "is too weak for this system's OpenSSL policy (%s)", reason);
        }
        return gb_fault_set(fault, error, "use P-256 or RSA 2048, and SHA-256", "is too weak (%s)",
                            reason);
    case X509_V_ERR_PERMITTED_VIOLATION:
    case X509_V_ERR_EXCLUDED_VIOLATION:
        return gb_fault_set(fault, error, "issue it with names that its CAs permit",
                            "has a name that a CA's name constraints forbid (%s)", reason);
    default:
        return gb_fault_set(fault, error == X509_V_OK ? X509_V_ERR_UNSPECIFIED : error,
                            "check it with `openssl verify`", "cannot be verified (%s)", reason);
    }
}

/* Returns the path as a chain, or NULL with `fault` set. */
static STACK_OF(X509) * validate_path(const search *s, gb_fault *fault)
{
    STACK_OF(X509) *chain = NULL;
    STACK_OF(X509) *anchor = sk_X509_new_null();
    STACK_OF(X509) *between = sk_X509_new_null();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    bool is_ready = anchor != NULL && between != NULL && context != NULL &&
                    sk_X509_push(anchor, s->path[s->length - 1]) > 0;
    for (int i = 1; is_ready && i < s->length - 1; i++) {
        is_ready = sk_X509_push(between, s->path[i]) > 0;
    }
    (void)gb_fault_set(fault, X509_V_ERR_OUT_OF_MEM, "try again",
                       "cannot be verified (out of memory)");
    if (is_ready && X509_STORE_CTX_init(context, NULL, s->path[0], between) == 1) {
        X509_STORE_CTX_set0_trusted_stack(context, anchor);
        X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN);
        X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context),
                                         SSL_CTX_get_security_level(s->credentials->context));
        if (X509_verify_cert(context) == 1) {
            chain = X509_STORE_CTX_get1_chain(context);
        } else {
            (void)explain(context, fault);
        }
    }
    X509_STORE_CTX_free(context);
    sk_X509_free(between);
    sk_X509_free(anchor);
    return chain;
}

static bool refuse_withdrawn(gb_fault *fault, int error, STACK_OF(X509) * chain, int index,
                             const char *what)
{
    if (index == 0) {
        return gb_fault_set(fault, error, "issue a new one", "%s", what);
    }
    char name[GB_FAULT_NAME_SIZE];
    gb_x509_describe_subject(sk_X509_value(chain, index), name, sizeof name);
    return gb_fault_set(fault, error, "use one from another CA",
                        "depends on a CA that %s; that CA is %s", what, name);
}

static bool check_not_withdrawn(const search *s, STACK_OF(X509) * chain, gb_fault *fault)
{
    for (int i = 0; i < sk_X509_num(chain); i++) {
        X509 *certificate = sk_X509_value(chain, i);
        X509 *issuer = is_root(certificate) ? certificate : sk_X509_value(chain, i + 1);
        if (issuer != NULL && gb_revocation_applies(s->credentials, certificate, issuer)) {
            return refuse_withdrawn(fault, X509_V_ERR_CERT_REVOKED, chain, i, "has been revoked");
        }
        /* OpenSSL reads the settings of a TRUSTED CERTIFICATE block only for the anchor. */
        if (X509_check_trust(certificate, X509_TRUST_DEFAULT, 0) == X509_TRUST_REJECTED) {
            return refuse_withdrawn(fault, X509_V_ERR_CERT_REJECTED, chain, i,
                                    "is marked as rejected in the CA file");
        }
    }
    return true;
}

/* A damaged list would silently revoke nothing, and its CA may be known only from this chain. */
static bool check_lists(const search *s, STACK_OF(X509) * chain, gb_fault *fault)
{
    for (int i = 1; i < sk_X509_num(chain); i++) {
        X509 *ca = sk_X509_value(chain, i);
        if (gb_revocation_is_forged(s->credentials, ca)) {
            char name[GB_FAULT_NAME_SIZE];
            gb_x509_describe_subject(ca, name, sizeof name);
            return gb_fault_set(
                fault, X509_V_ERR_CRL_SIGNATURE_FAILURE, "use that CA's current CRL",
                "depends on a CA whose CRL has a wrong signature; that CA is %s", name);
        }
    }
    return true;
}

static outcome refuse(search *s, const gb_fault *fault)
{
    if (!s->has_fault) {
        *s->fault = *fault;
        s->has_fault = true;
    }
    return OUTCOME_REFUSED;
}

/* A search that is cut short counts as refused. Otherwise a peer could pad its chain, so that the
 * search falls back to a lower CA and skips the rules of the higher ones. */
static outcome give_up(search *s)
{
    gb_fault fault;
    (void)gb_fault_set(&fault, X509_V_ERR_CERT_CHAIN_TOO_LONG,
                       "keep only the CAs of its chain, at most 9",
                       "has too long a chain, or too many CAs with the same name");
    return refuse(s, &fault);
}

static int64_t expiry_of(STACK_OF(X509) * chain)
{
    return gb_x509_seconds(X509_get0_notAfter(gb_chain_first_to_expire(chain, 0)));
}

static outcome try_path(search *s)
{
    if (++s->path_count > PATHS_MAX) {
        return give_up(s);
    }
    /* OpenSSL skips certificates that it does not need. With junk in between, it would accept a
     * path to an intermediate CA whose continuation to the root was dismissed because of that junk.
     */
    if (!is_root(s->path[s->length - 1]) && !has_correct_signatures(s)) {
        return OUTCOME_UNRELATED;
    }
    gb_fault fault;
    STACK_OF(X509) *chain = validate_path(s, &fault);
    if (chain == NULL) {
        return has_correct_signatures(s) ? refuse(s, &fault) : OUTCOME_UNRELATED;
    }
    bool is_valid = check_not_withdrawn(s, chain, &fault) && check_lists(s, chain, &fault);
    if (is_valid && (s->best == NULL || expiry_of(chain) > expiry_of(s->best))) {
        sk_X509_pop_free(s->best, X509_free);
        s->best = chain;
    } else {
        sk_X509_pop_free(chain, X509_free);
    }
    return is_valid ? OUTCOME_VALID : refuse(s, &fault);
}

/* Compares names and key identifiers. An issuer that may not sign is left for OpenSSL to refuse. */
static bool may_have_issued(X509 *issuer, X509 *certificate)
{
    int error = X509_check_issued(issuer, certificate);
    return error == X509_V_OK || error == X509_V_ERR_KEYUSAGE_NO_CERTSIGN;
}

/* Tries every way to continue the path. It ends at a CA of the file only if no path with correct
 * signatures leads from there to a higher one. */
// NOLINTNEXTLINE(misc-no-recursion): the depth is at most GB_CHAIN_LENGTH_MAX
static outcome extend_path(search *s, bool has_reached_file)
{
    STACK_OF(X509) *cas = s->credentials->cas;
    X509 *top = s->path[s->length - 1];
    bool is_in_file = gb_chain_contains(cas, top);
    if (is_in_file && is_root(top)) {
        return try_path(s);
    }
    has_reached_file = has_reached_file || is_in_file;
    /* The node's own intermediates can close a gap between two CAs of the file. */
    STACK_OF(X509) *own = has_reached_file ? s->credentials->intermediates : NULL;
    STACK_OF(X509) * sources[] = {cas, own, s->presented};
    outcome result = OUTCOME_UNRELATED;
    for (size_t k = 0; k < sizeof sources / sizeof sources[0]; k++) {
        for (int i = 0; i < sk_X509_num(sources[k]); i++) {
            X509 *next = sk_X509_value(sources[k], i);
            if (!may_have_issued(next, top) || is_on_path(s, next) ||
                (k > 0 && (is_root(next) || gb_chain_contains(cas, next))) ||
                (k > 1 && gb_chain_contains(own, next))) {
                continue;
            }
            if (s->length == GB_CHAIN_LENGTH_MAX || ++s->step_count > STEPS_MAX) {
                return result == OUTCOME_VALID ? result : give_up(s);
            }
            s->path[s->length++] = next;
            outcome longer = extend_path(s, has_reached_file);
            s->length--;
            result = longer > result ? longer : result;
        }
    }
    return is_in_file && result == OUTCOME_UNRELATED ? try_path(s) : result;
}

STACK_OF(X509) * gb_chain_build(const gb_credentials *credentials, X509 *leaf,
                                STACK_OF(X509) * intermediates, gb_fault *fault)
{
    search s = {.credentials = credentials,
                .presented = intermediates,
                .path = {leaf},
                .length = 1,
                .fault = fault};
    if (extend_path(&s, false) != OUTCOME_UNRELATED) {
        return s.best;
    }
    if (is_root(leaf)) {
        (void)gb_fault_set(fault, X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT,
                           "use one that the cluster's CA issued", "is self-signed");
        return NULL;
    }
    char issuer[GB_FAULT_NAME_SIZE];
    gb_x509_describe_name(X509_get_issuer_name(leaf), issuer, sizeof issuer);
    (void)gb_fault_set(fault, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
                       "add that CA to the CA file, or append the intermediate CAs",
                       "is from another CA, which is not trusted (issuer %s)", issuer);
    return NULL;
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
