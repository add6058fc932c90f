/* SPDX-License-Identifier: Apache-2.0 */
/* pem.c: finds the blocks itself, because OpenSSL skips a damaged block without an error. */
#ifndef GB_WITHOUT_TLS

#include "transport/tls/pem.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "platform/err_info.h"
#include "transport/tls/text.h"

#define BEGIN "-----BEGIN "
#define END "-----END "
#define DASHES "-----"
#define BLOCKS_MAX 1024

typedef enum block_kind { BLOCK_OTHER, BLOCK_CERTIFICATE, BLOCK_KEY, BLOCK_CRL } block_kind;

static const char *const kind_names[] = {"", "certificate", "private key", "CRL"};

typedef struct reader {
    const gb_sources *sources;
    gb_source_id id;
    gb_err_info *info;
    block_kind wanted;
    /* Parses `block` and adds it to `out`. */
    gb_err (*take)(struct reader *r, BIO *block);
    void *out;

    gb_lines lines;
    unsigned first_line; /* of the current block */
    bool is_encrypted;   /* the current block */
} reader;

static gb_err out_of_memory(const reader *r)
{
    return gb_err_info_set(r->info, GB_ENOMEM, 0, "read PEM: out of memory");
}

static gb_err fail_incomplete(const reader *r)
{
    return gb_sources_fail(r->sources, r->id, r->info,
                           "the PEM block at line %u is incomplete; copy the whole file again, "
                           "with its line breaks",
                           r->first_line);
}

static gb_err fail_damaged(const reader *r)
{
    return gb_sources_fail(r->sources, r->id, r->info,
                           "the %s at line %u is damaged or in an unsupported format; copy or "
                           "export it again as PEM",
                           kind_names[r->wanted], r->first_line);
}

static gb_err fail_missing(const reader *r, block_kind found)
{
    const char *wanted = kind_names[r->wanted];
    gb_slice text = gb_sources_text(r->sources, r->id);
    if (found != BLOCK_OTHER) {
        return gb_sources_fail(r->sources, r->id, r->info,
                               "found a %s but no %s; check whether the files are swapped",
                               kind_names[found], wanted);
    }
    /* DER begins with the tag of a SEQUENCE, and soon has bytes that text does not. */
    if (text.len > 2 && text.base[0] == 0x30 && (text.base[1] >= 0x80 || text.base[2] < ' ')) {
        static const char *const commands[] = {"", "x509", "pkey", "crl"};
        return gb_sources_fail(r->sources, r->id, r->info,
                               "it is binary (DER or PKCS#12), not PEM; convert it with `openssl "
                               "%s -inform der` or `openssl pkcs12`",
                               commands[r->wanted]);
    }
    return gb_sources_fail(r->sources, r->id, r->info,
                           "no %s found; it must be PEM, with a \"-----BEGIN\" line", wanted);
}

static block_kind kind_of(gb_slice label)
{
    if (gb_text_has_suffix(label, "CERTIFICATE" DASHES)) {
        return BLOCK_CERTIFICATE;
    }
    if (gb_text_has_suffix(label, "PRIVATE KEY" DASHES)) {
        return BLOCK_KEY;
    }
    return gb_text_has_suffix(label, "CRL" DASHES) ? BLOCK_CRL : BLOCK_OTHER;
}

static bool write_line(BIO *block, gb_slice line)
{
    return BIO_write(block, line.base, (int)line.len) == (int)line.len &&
           BIO_write(block, "\n", 1) == 1;
}

/* Copies the block that begins with `first`, in the strict layout that OpenSSL expects. */
static gb_err copy_block(reader *r, gb_slice first, BIO *block)
{
    gb_slice label = gb_text_skip(first, strlen(BEGIN));
    r->is_encrypted = gb_text_has_prefix(label, "ENCRYPTED");
    bool is_written = write_line(block, first);
    for (gb_slice line; is_written && gb_lines_next(&r->lines, &line);) {
        line = gb_text_trim(line);
        if (line.len == 0) {
            continue;
        }
        is_written = write_line(block, line);
        if (is_written && gb_text_has_prefix(line, DASHES)) {
            bool is_end = gb_text_has_prefix(line, END) &&
                          gb_slice_equal(gb_text_skip(line, strlen(END)), label);
            return is_end ? GB_OK : fail_incomplete(r);
        }
        /* This is the last header of an encrypted PKCS#1 or SEC1 key. */
        if (gb_text_has_prefix(line, "DEK-Info:")) {
            r->is_encrypted = true;
            is_written = is_written && BIO_write(block, "\n", 1) == 1;
        }
    }
    return is_written ? fail_incomplete(r) : out_of_memory(r);
}

static gb_err read_block(reader *r, gb_slice first)
{
    /* A memory BIO wipes its buffer when it grows and when it is freed. */
    BIO *block = BIO_new(BIO_s_mem());
    gb_err err = block != NULL ? copy_block(r, first, block) : out_of_memory(r);
    if (err == GB_OK && kind_of(first) == r->wanted) {
        err = r->take(r, block);
    }
    BIO_free(block);
    return err;
}

/* Whether a line outside a block shows that part of a block is missing. */
static bool is_fragment(const reader *r, gb_slice line)
{
    bool is_cut_begin = r->lines.rest.len == 0 && line.len > 0 && line.len < strlen(BEGIN) &&
                        memcmp(line.base, BEGIN, line.len) == 0;
    return is_cut_begin || gb_text_has_prefix(line, END);
}

static gb_err read_blocks(reader *r)
{
    unsigned count = 0;
    block_kind found = BLOCK_OTHER;
    r->lines = gb_lines_make(gb_sources_text(r->sources, r->id));
    for (gb_slice line; gb_lines_next(&r->lines, &line);) {
        line = gb_text_trim(line);
        r->first_line = r->lines.number;
        if (is_fragment(r, line)) {
            return fail_incomplete(r);
        }
        if (!gb_text_has_prefix(line, BEGIN)) {
            continue;
        }
        if (++count > BLOCKS_MAX) {
            return gb_sources_fail(r->sources, r->id, r->info,
                                   "more than %d PEM blocks; keep only those of this cluster",
                                   BLOCKS_MAX);
        }
        gb_err err = read_block(r, line);
        if (err != GB_OK) {
            return err;
        }
        if (found != r->wanted && kind_of(line) != BLOCK_OTHER) {
            found = kind_of(line);
        }
    }
    return found == r->wanted ? GB_OK : fail_missing(r, found);
}

/* Without a callback, OpenSSL would ask for the password on the terminal. */
static int give_password(char *out, int capacity, int is_writing, void *user)
{
    (void)is_writing;
    const reader *r = user;
    gb_lines lines = gb_lines_make(gb_sources_text(r->sources, GB_SOURCE_KEY_PASSWORD));
    gb_slice line;
    if (!gb_lines_next(&lines, &line) || line.len > (size_t)capacity) {
        return -1;
    }
    memcpy(out, line.base, line.len);
    return (int)line.len;
}

static gb_err take_certificate(reader *r, BIO *block)
{
    X509 *certificate = PEM_read_bio_X509_AUX(block, NULL, give_password, r);
    if (certificate == NULL) {
        return fail_damaged(r);
    }
    /* This parses the extensions now, before threads share the certificate. */
    (void)X509_check_purpose(certificate, -1, 0);
    if (sk_X509_push((STACK_OF(X509) *)r->out, certificate) <= 0) {
        X509_free(certificate);
        return out_of_memory(r);
    }
    return GB_OK;
}

static gb_err take_crl(reader *r, BIO *block)
{
    X509_CRL *crl = PEM_read_bio_X509_CRL(block, NULL, give_password, r);
    if (crl == NULL) {
        return fail_damaged(r);
    }
    /* The first lookup would sort the entries, when threads already share the list. */
    sk_X509_REVOKED_sort(X509_CRL_get_REVOKED(crl));
    if (sk_X509_CRL_push((STACK_OF(X509_CRL) *)r->out, crl) <= 0) {
        X509_CRL_free(crl);
        return out_of_memory(r);
    }
    return GB_OK;
}

static gb_err take_key(reader *r, BIO *block)
{
    EVP_PKEY **key = r->out;
    if (*key != NULL) {
        return gb_sources_fail(r->sources, r->id, r->info,
                               "there is a second private key at line %u; keep only the "
                               "certificate's key",
                               r->first_line);
    }
    *key = PEM_read_bio_PrivateKey(block, NULL, give_password, r);
    if (*key != NULL) {
        return GB_OK;
    }
    if (!r->is_encrypted) {
        return fail_damaged(r);
    }
    return gb_sources_fail(r->sources, r->id, r->info, "%s",
                           r->sources->items[GB_SOURCE_KEY_PASSWORD].is_given
                               ? "the password does not decrypt the key; check the first line of "
                                 "the key password file"
                               : "the key is encrypted; give its password in a key password file");
}

gb_err gb_pem_read_certificates(const gb_sources *sources, gb_source_id id, STACK_OF(X509) * *out,
                                gb_err_info *info)
{
    *out = sk_X509_new_null();
    reader r = {.sources = sources,
                .id = id,
                .info = info,
                .wanted = BLOCK_CERTIFICATE,
                .take = take_certificate,
                .out = *out};
    return *out != NULL ? read_blocks(&r) : out_of_memory(&r);
}

gb_err gb_pem_read_crls(const gb_sources *sources, STACK_OF(X509_CRL) * *out, gb_err_info *info)
{
    *out = sk_X509_CRL_new_null();
    reader r = {.sources = sources,
                .id = GB_SOURCE_CRL,
                .info = info,
                .wanted = BLOCK_CRL,
                .take = take_crl,
                .out = *out};
    return *out != NULL ? read_blocks(&r) : out_of_memory(&r);
}

gb_err gb_pem_read_key(const gb_sources *sources, EVP_PKEY **out, gb_err_info *info)
{
    *out = NULL;
    reader r = {.sources = sources,
                .id = GB_SOURCE_KEY,
                .info = info,
                .wanted = BLOCK_KEY,
                .take = take_key,
                .out = out};
    return read_blocks(&r);
}

#endif
