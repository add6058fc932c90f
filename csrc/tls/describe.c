/* SPDX-License-Identifier: Apache-2.0 */
/* describe.c: turns fields of a certificate into text that is safe to log. */
#ifndef GB_WITHOUT_TLS

#include "tls/describe.h"

#include <goferbroke_bridge.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "platform/utf8.h"
#include "tls/gate.h"

int64_t gb_x509_seconds(const ASN1_TIME *time)
{
    struct tm parts;
    return ASN1_TIME_to_tm(time, &parts) == 1 ? (int64_t)timegm(&parts) : 0;
}

void gb_x509_describe_time(const ASN1_TIME *time, char out[GB_TIME_TEXT_SIZE])
{
    struct tm parts;
    if (ASN1_TIME_to_tm(time, &parts) != 1 ||
        strftime(out, GB_TIME_TEXT_SIZE, "%Y-%m-%d %H:%M:%S UTC", &parts) == 0) {
        (void)snprintf(out, GB_TIME_TEXT_SIZE, "an invalid date");
    }
}

static void print_name(const X509_NAME *name, unsigned long flags, char *out, size_t capacity)
{
    out[0] = '\0';
    BIO *text = BIO_new(BIO_s_mem());
    if (text != NULL && X509_NAME_print_ex(text, name, 0, flags) > 0) {
        char *base = NULL;
        long len = BIO_get_mem_data(text, &base);
        size_t kept = gb_utf8_cut(gb_slice_make(base, (size_t)len), capacity - 1);
        (void)snprintf(out, capacity, "%.*s", (int)kept, base);
    }
    BIO_free(text);
}

void gb_x509_describe_name(const X509_NAME *name, char *out, size_t capacity)
{
    print_name(name, XN_FLAG_RFC2253 & ~(unsigned long)ASN1_STRFLGS_ESC_MSB, out, capacity);
    if (gb_name_validate(gb_slice_from_str(out)) != GB_OK) {
        print_name(name, XN_FLAG_RFC2253, out, capacity);
    }
}

bool gb_x509_read_alternative_name(const GENERAL_NAME *name, gb_name_kind *kind, gb_slice *text)
{
    if (name->type != GEN_DNS && name->type != GEN_URI) {
        return false;
    }
    *kind = name->type == GEN_DNS ? GB_NAME_DNS : GB_NAME_URI;
    *text =
        gb_slice_make(ASN1_STRING_get0_data(name->d.ia5), (size_t)ASN1_STRING_length(name->d.ia5));
    return true;
}

static size_t append_printable(char *out, size_t len, size_t capacity, gb_slice text)
{
    for (size_t i = 0; i < text.len && len + 1 < capacity; i++) {
        out[len++] = (char)(text.base[i] >= ' ' && text.base[i] <= '~' ? text.base[i] : '?');
    }
    return len;
}

static void list_names(const X509 *certificate, bool is_first_only, char *out, size_t capacity)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    size_t len = 0;
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && !(is_first_only && len > 0); i++) {
        gb_name_kind kind;
        gb_slice text;
        if (gb_x509_read_alternative_name(sk_GENERAL_NAME_value(names, i), &kind, &text)) {
            len = append_printable(out, len, capacity, gb_slice_from_str(len > 0 ? ", " : ""));
            len = append_printable(out, len, capacity, text);
        }
    }
    out[len] = '\0';
    GENERAL_NAMES_free(names);
}

void gb_x509_describe_alternative_names(const X509 *certificate, char *out, size_t capacity)
{
    list_names(certificate, false, out, capacity);
}

void gb_x509_describe_subject(const X509 *certificate, char *out, size_t capacity)
{
    gb_x509_describe_name(X509_get_subject_name(certificate), out, capacity);
    if (out[0] == '\0') {
        list_names(certificate, true, out, capacity);
    }
}

void gb_short_id_format(const uint8_t *digest, char out[GB_SHORT_ID_SIZE])
{
    (void)snprintf(out, GB_SHORT_ID_SIZE, "%02x%02x%02x%02x", digest[0], digest[1], digest[2],
                   digest[3]);
}

bool gb_x509_id(const X509 *certificate, char out[GB_SHORT_ID_SIZE])
{
    uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
    bool is_done = X509_digest(certificate, EVP_sha256(), digest, NULL) == 1;
    gb_short_id_format(digest, out);
    return is_done;
}

bool gb_x509_key_id(const X509 *certificate, char out[GB_SHORT_ID_SIZE])
{
    uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
    bool is_done = X509_pubkey_digest(certificate, EVP_sha256(), digest, NULL) == 1;
    gb_short_id_format(digest, out);
    return is_done;
}

uint64_t gb_bridge_token_digest(const char *salt, gb_slice token)
{
    uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
    if (!gb_tls_enter()) {
        return 0;
    }
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool is_done = context != NULL && EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1 &&
                   EVP_DigestUpdate(context, salt, strlen(salt) + 1) == 1 &&
                   EVP_DigestUpdate(context, token.base, token.len) == 1 &&
                   EVP_DigestFinal_ex(context, digest, NULL) == 1;
    EVP_MD_CTX_free(context);
    gb_tls_leave();
    uint64_t start = 0;
    for (size_t i = 0; is_done && i < sizeof start; i++) {
        start = start << 8 | digest[i];
    }
    return start;
}

bool gb_ids_append(char *list, size_t capacity, const char *id)
{
    size_t len = strlen(list);
    if (len + strlen(id) + 2 > capacity) {
        return false;
    }
    (void)snprintf(list + len, capacity - len, "%s%s", len > 0 ? "," : "", id);
    return true;
}

#endif
