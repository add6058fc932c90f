/* SPDX-License-Identifier: Apache-2.0 */
/* revocation.c: matches revocation lists with their CAs, and looks certificates up in them. */
#ifndef GB_WITHOUT_TLS

#include "tls/revocation.h"

#include <openssl/sha.h>
#include <stdio.h>

#include "platform/alloc.h"
#include "platform/err_info.h"
#include "tls/chain.h"
#include "tls/describe.h"
#include "tls/gate.h"
#include "tls/pem.h"
#include "tls/text.h"

/* RFC 5280 allows 20 bytes. */
#define SERIAL_SIZE_MAX 24

/* What this node knows about the CA of one list. */
struct gb_crl_origin {
    const X509 *signer; /* in the CA file or among the intermediates; NULL if it is in neither */
    char key_id[GB_SHORT_ID_SIZE];
    bool is_name_known; /* it has a signer, or the name of a CA in the CA file */
    bool is_forged;     /* it names the key of a known CA, but has another signature */
};

static bool names_key_of(X509_CRL *crl, X509 *ca)
{
    AUTHORITY_KEYID *named = X509_CRL_get_ext_d2i(crl, NID_authority_key_identifier, NULL, NULL);
    const ASN1_OCTET_STRING *id = X509_get0_subject_key_id(ca);
    bool is_same = named != NULL && named->keyid != NULL && id != NULL &&
                   ASN1_OCTET_STRING_cmp(named->keyid, id) == 0;
    AUTHORITY_KEYID_free(named);
    return is_same;
}

static void find_origin(STACK_OF(X509) * cas, X509_CRL *crl, gb_crl_origin *origin)
{
    for (int i = 0; i < sk_X509_num(cas) && origin->signer == NULL; i++) {
        X509 *ca = sk_X509_value(cas, i);
        if (X509_NAME_cmp(X509_get_subject_name(ca), X509_CRL_get_issuer(crl)) != 0) {
            continue;
        }
        origin->is_name_known = true;
        if (X509_CRL_verify(crl, X509_get0_pubkey(ca)) == 1) {
            *origin = (gb_crl_origin){.signer = ca, .is_name_known = true};
            (void)gb_x509_key_id(ca, origin->key_id);
        } else if (names_key_of(crl, ca)) {
            origin->is_forged = true;
        }
    }
}

/* Whether a known CA signed a list under `name`; NULL means any name. */
static bool has_signed_list(const gb_credentials *credentials, const X509_NAME *name)
{
    for (int i = 0; i < sk_X509_CRL_num(credentials->crls); i++) {
        const X509 *signer = credentials->crl_origins[i].signer;
        if (signer != NULL &&
            (name == NULL || X509_NAME_cmp(X509_get_subject_name(signer), name) == 0)) {
            return true;
        }
    }
    return false;
}

/* Whether a CA that this node does not know may be a sibling of its own issuing CA. */
static bool has_intermediate_ca(const gb_credentials *credentials)
{
    STACK_OF(X509) * sources[] = {credentials->cas, credentials->intermediates};
    for (size_t k = 0; k < sizeof sources / sizeof sources[0]; k++) {
        for (int i = 0; i < sk_X509_num(sources[k]); i++) {
            if ((X509_get_extension_flags(sk_X509_value(sources[k], i)) & EXFLAG_SI) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* The list of a former or a coming CA may lie beside the current one, also under the same name.
 * In place of the current one it would silently revoke nothing. */
static gb_err check_origins(const gb_credentials *credentials, const gb_sources *sources,
                            gb_err_info *info)
{
    for (int i = 0; i < sk_X509_CRL_num(credentials->crls); i++) {
        const gb_crl_origin *origin = &credentials->crl_origins[i];
        const X509_NAME *name = X509_CRL_get_issuer(sk_X509_CRL_value(credentials->crls, i));
        if (origin->is_forged || (origin->is_name_known && !has_signed_list(credentials, name))) {
            char issuer[GB_FAULT_NAME_SIZE];
            gb_x509_describe_name(name, issuer, sizeof issuer);
            return gb_sources_fail(sources, GB_SOURCE_CRL, info,
                                   "the CRL of %s is not signed by the trusted CA of that name; "
                                   "use that CA's current CRL",
                                   issuer);
        }
    }
    /* The check of a client does not know the node's intermediate CAs. */
    if (has_signed_list(credentials, NULL) || has_intermediate_ca(credentials) ||
        sources->settings.is_client_check) {
        return GB_OK;
    }
    return gb_sources_fail(sources, GB_SOURCE_CRL, info,
                           "none of its CRLs is from a trusted CA; use the current CA's CRL, or "
                           "add the intermediate CA that signed it to the CA file");
}

/* NULL if the list has no such extension. */
static const ASN1_OCTET_STRING *find_extension(const X509_CRL *crl, int nid)
{
    int index = X509_CRL_get_ext_by_NID(crl, nid, -1);
    return index >= 0 ? X509_EXTENSION_get_data(X509_CRL_get_ext(crl, index)) : NULL;
}

/* A CA may split its list into parts, and may publish delta lists beside the full ones. */
static bool have_same_scope(const X509_CRL *a, const X509_CRL *b)
{
    const ASN1_OCTET_STRING *first = find_extension(a, NID_issuing_distribution_point);
    const ASN1_OCTET_STRING *second = find_extension(b, NID_issuing_distribution_point);
    bool is_same_part = first == NULL || second == NULL ? first == second
                                                        : ASN1_OCTET_STRING_cmp(first, second) == 0;
    return is_same_part &&
           (find_extension(a, NID_delta_crl) == NULL) == (find_extension(b, NID_delta_crl) == NULL);
}

static int64_t next_update_of(const X509_CRL *crl)
{
    const ASN1_TIME *time = X509_CRL_get0_nextUpdate(crl);
    return time != NULL ? gb_x509_seconds(time) : INT64_MAX;
}

/* Whether the file has a later edition of list `index`, from the same CA and of the same scope. */
static bool is_replaced(const gb_credentials *credentials, int index)
{
    const X509_CRL *crl = sk_X509_CRL_value(credentials->crls, index);
    for (int i = 0; i < sk_X509_CRL_num(credentials->crls); i++) {
        const X509_CRL *other = sk_X509_CRL_value(credentials->crls, i);
        if (X509_NAME_cmp(X509_CRL_get_issuer(crl), X509_CRL_get_issuer(other)) != 0 ||
            credentials->crl_origins[i].signer != credentials->crl_origins[index].signer ||
            !have_same_scope(crl, other)) {
            continue;
        }
        int order =
            ASN1_TIME_compare(X509_CRL_get0_lastUpdate(other), X509_CRL_get0_lastUpdate(crl));
        if (order > 0 || (order == 0 && i > index)) {
            return true;
        }
    }
    return false;
}

/* An entry of a delta list can also end a suspension, for which OpenSSL returns 2. */
static bool lists_serial(X509_CRL *crl, const ASN1_INTEGER *serial)
{
    X509_REVOKED *entry = NULL;
    return X509_CRL_get0_by_serial(crl, &entry, serial) == 1;
}

static bool is_listed_earlier(STACK_OF(X509_CRL) * crls, int index, const ASN1_INTEGER *serial)
{
    const X509_NAME *issuer = X509_CRL_get_issuer(sk_X509_CRL_value(crls, index));
    for (int i = 0; i < index; i++) {
        X509_CRL *crl = sk_X509_CRL_value(crls, i);
        if (X509_NAME_cmp(X509_CRL_get_issuer(crl), issuer) == 0 && lists_serial(crl, serial)) {
            return true;
        }
    }
    return false;
}

/* The fingerprint is a sum, so that the order of lists and entries does not matter. It covers all
 * lists of the file, so that nodes with one file agree whichever CAs they know. */
static bool describe_entries(STACK_OF(X509_CRL) * crls, gb_revocation_status *status)
{
    uint32_t sum = 0;
    for (int i = 0; i < sk_X509_CRL_num(crls); i++) {
        X509_CRL *crl = sk_X509_CRL_value(crls, i);
        STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl);
        for (int j = 0; j < sk_X509_REVOKED_num(entries); j++) {
            const ASN1_INTEGER *serial =
                X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, j));
            if (is_listed_earlier(crls, i, serial)) {
                continue;
            }
            uint8_t digest[SHA256_DIGEST_LENGTH];
            if (SHA256(ASN1_STRING_get0_data(serial), (size_t)ASN1_STRING_length(serial), digest) ==
                NULL) {
                return false;
            }
            sum += (uint32_t)digest[0] << 24 | (uint32_t)digest[1] << 16 |
                   (uint32_t)digest[2] << 8 | digest[3];
            status->revoked_count++;
        }
    }
    if (status->revoked_count > 0) {
        (void)snprintf(status->revoked_id, sizeof status->revoked_id, "%08x", (unsigned)sum);
    }
    return true;
}

static void describe_dates(const gb_credentials *credentials, gb_revocation_status *status)
{
    int64_t earliest = INT64_MAX;
    for (int i = 0; i < sk_X509_CRL_num(credentials->crls); i++) {
        const X509_CRL *crl = sk_X509_CRL_value(credentials->crls, i);
        if (credentials->crl_origins[i].signer == NULL) {
            status->unknown_count++;
            continue;
        }
        if (is_replaced(credentials, i)) {
            continue;
        }
        status->list_count++;
        if (next_update_of(crl) < earliest) {
            status->next_update = earliest = next_update_of(crl);
            status->this_update = gb_x509_seconds(X509_CRL_get0_lastUpdate(crl));
        }
    }
}

gb_err gb_revocation_load(gb_security *security, const gb_sources *sources, gb_err_info *info)
{
    gb_credentials *credentials = security->credentials;
    gb_err err = gb_pem_read_crls(sources, &credentials->crls, info);
    if (err != GB_OK) {
        return err;
    }
    int count = sk_X509_CRL_num(credentials->crls);
    credentials->crl_origins =
        gb_alloc_zeroed(security->allocator, (size_t)count * sizeof *credentials->crl_origins);
    if (credentials->crl_origins == NULL ||
        !describe_entries(credentials->crls, &security->revocations)) {
        return gb_err_info_set(info, GB_ENOMEM, 0, "load revocation lists: out of memory");
    }
    for (int i = 0; i < count; i++) {
        X509_CRL *crl = sk_X509_CRL_value(credentials->crls, i);
        gb_crl_origin own = {0};
        find_origin(credentials->cas, crl, &credentials->crl_origins[i]);
        find_origin(credentials->intermediates, crl, &own);
        /* A name alone says nothing here: peers may be under a former intermediate of that name. */
        if (own.signer != NULL) {
            credentials->crl_origins[i] = own;
        }
    }
    describe_dates(credentials, &security->revocations);
    return check_origins(credentials, sources, info);
}

/* The signature is checked here too, because the issuer may be known only from a peer's chain. */
bool gb_revocation_applies(const gb_credentials *credentials, X509 *certificate, const X509 *issuer)
{
    for (int i = 0; i < sk_X509_CRL_num(credentials->crls); i++) {
        X509_CRL *crl = sk_X509_CRL_value(credentials->crls, i);
        X509_REVOKED *entry = NULL;
        if (X509_CRL_get0_by_cert(crl, &entry, certificate) == 1 &&
            X509_CRL_verify(crl, X509_get0_pubkey(issuer)) == 1) {
            return true;
        }
    }
    return false;
}

bool gb_revocation_is_forged(const gb_credentials *credentials, X509 *ca)
{
    for (int i = 0; i < sk_X509_CRL_num(credentials->crls); i++) {
        X509_CRL *crl = sk_X509_CRL_value(credentials->crls, i);
        if (credentials->crl_origins[i].signer == NULL && names_key_of(crl, ca) &&
            X509_CRL_verify(crl, X509_get0_pubkey(ca)) != 1) {
            return true;
        }
    }
    return false;
}

void gb_revocation_format_serials(STACK_OF(X509) * chain, char *out, size_t capacity)
{
    out[0] = '\0';
    for (int i = 0; i + 1 < sk_X509_num(chain); i++) {
        const ASN1_INTEGER *serial = X509_get0_serialNumber(sk_X509_value(chain, i));
        size_t size = (size_t)ASN1_STRING_length(serial);
        char item[GB_SHORT_ID_SIZE + 2 * SERIAL_SIZE_MAX + 1];
        if (size > SERIAL_SIZE_MAX || !gb_x509_key_id(sk_X509_value(chain, i + 1), item)) {
            continue;
        }
        item[GB_SHORT_ID_SIZE - 1] = ':';
        item[GB_SHORT_ID_SIZE] = '\0';
        for (size_t j = 0; j < size; j++) {
            (void)snprintf(item + GB_SHORT_ID_SIZE + 2 * j, 3, "%02x",
                           ASN1_STRING_get0_data(serial)[j]);
        }
        (void)gb_ids_append(out, capacity, item);
    }
}

static bool is_item_revoked(const gb_credentials *credentials, gb_slice item)
{
    if (item.len <= GB_SHORT_ID_SIZE || item.len > GB_SHORT_ID_SIZE + 2 * SERIAL_SIZE_MAX) {
        return false;
    }
    char hex[2 * SERIAL_SIZE_MAX + 1] = "";
    memcpy(hex, item.base + GB_SHORT_ID_SIZE, item.len - GB_SHORT_ID_SIZE);
    BIGNUM *number = NULL;
    ASN1_INTEGER *serial = BN_hex2bn(&number, hex) > 0 ? BN_to_ASN1_INTEGER(number, NULL) : NULL;
    bool is_revoked = false;
    for (int i = 0; serial != NULL && !is_revoked && i < sk_X509_CRL_num(credentials->crls); i++) {
        const gb_crl_origin *origin = &credentials->crl_origins[i];
        is_revoked = origin->signer != NULL &&
                     memcmp(origin->key_id, item.base, GB_SHORT_ID_SIZE - 1) == 0 &&
                     lists_serial(sk_X509_CRL_value(credentials->crls, i), serial);
    }
    ASN1_INTEGER_free(serial);
    BN_free(number);
    return is_revoked;
}

bool gb_security_is_revoked(const gb_security *security, gb_slice serials)
{
    if (security->credentials == NULL || serials.len == 0) {
        return false;
    }
    if (!gb_tls_enter()) {
        return true; /* what cannot be checked is not trusted */
    }
    bool is_revoked = false;
    for (int i = 0; i < GB_CHAIN_LENGTH_MAX && serials.len > 0 && !is_revoked; i++) {
        const uint8_t *comma = memchr(serials.base, ',', serials.len);
        size_t len = comma != NULL ? (size_t)(comma - serials.base) : serials.len;
        is_revoked = is_item_revoked(security->credentials, gb_slice_make(serials.base, len));
        serials = gb_text_skip(serials, comma != NULL ? len + 1 : len);
    }
    gb_tls_leave();
    return is_revoked;
}

#endif
