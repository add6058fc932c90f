/* SPDX-License-Identifier: Apache-2.0 */
/* describe.h: the names and dates of a certificate, for status and error texts. Texts are
 * NUL-terminated, and cut to fit `capacity` > 0. */
#ifndef GB_TRANSPORT_TLS_DESCRIBE_H
#define GB_TRANSPORT_TLS_DESCRIBE_H

#include <openssl/x509v3.h>

#include "tls/identity.h"

/* "2026-12-31 23:59:59 UTC" and a NUL, with room to spare. */
/* Eight hexadecimal digits and a NUL. */
#define GB_SHORT_ID_SIZE 9
#define GB_TIME_TEXT_SIZE 32

/* Seconds since 1970; 0 for a malformed time. */
int64_t gb_x509_seconds(const ASN1_TIME *time);
void gb_x509_describe_time(const ASN1_TIME *time, char out[GB_TIME_TEXT_SIZE]);

/* RFC 2253, in UTF-8 without control characters. */
void gb_x509_describe_name(const X509_NAME *name, char *out, size_t capacity);
/* The subject, or the alternative names' first if the subject is empty. */
void gb_x509_describe_subject(const X509 *certificate, char *out, size_t capacity);
/* The DNS and URI names, separated by commas; empty if there is none. */
void gb_x509_describe_alternative_names(const X509 *certificate, char *out, size_t capacity);

/* False for a name that is neither a DNS name nor a URI. `text` borrows from `name`. */
bool gb_x509_read_alternative_name(const GENERAL_NAME *name, gb_name_kind *kind, gb_slice *text);

/* Short ids are the first four bytes of a SHA-256 digest. The functions return false without
 * memory. A renewed certificate has a new id, but may keep the id of its key. */
void gb_short_id_format(const uint8_t *digest, char out[GB_SHORT_ID_SIZE]);
bool gb_x509_id(const X509 *certificate, char out[GB_SHORT_ID_SIZE]);
bool gb_x509_key_id(const X509 *certificate, char out[GB_SHORT_ID_SIZE]);
/* Adds `id` to a list that is separated by commas. False, and no change, if it does not fit. */
bool gb_ids_append(char *list, size_t capacity, const char *id);

#endif
