/* SPDX-License-Identifier: Apache-2.0 */
/* crypto_policy.c: cipher suites, key exchange groups, the security level and compression. */
#ifndef GB_WITHOUT_TLS

#include "tls/crypto_policy.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "platform/err_info.h"

/* SSL_OP_NO_TX_CERTIFICATE_COMPRESSION and SSL_OP_NO_RX_CERTIFICATE_COMPRESSION. They are numbers
 * here, because a program built with OpenSSL 3.0 can run with 3.2 or later, which has them. */
#define NO_CERTIFICATE_COMPRESSION (SSL_OP_BIT(32) | SSL_OP_BIT(33))
#ifdef SSL_OP_NO_RX_CERTIFICATE_COMPRESSION
_Static_assert(NO_CERTIFICATE_COMPRESSION ==
                   (SSL_OP_NO_TX_CERTIFICATE_COMPRESSION | SSL_OP_NO_RX_CERTIFICATE_COMPRESSION),
               "the numbers are part of OpenSSL's ABI");
#endif

/* In order of preference. A shared key is bound to SHA-256, so it cannot use the last one. */
static const char *const suites[] = {"TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256",
                                     "TLS_AES_256_GCM_SHA384"};

typedef int (*security_callback)(const SSL *ssl, const SSL_CTX *context, int operation, int bits,
                                 int nid, void *other, void *user);

/* OpenSSL's built-in check of the security level, which is the same for every new context. */
static _Atomic(security_callback) default_check;

/* With a finite-field group, an unauthenticated peer could make a handshake cost a hundred times as
 * much. They are vetoed here, because setting a list of groups would replace the system's list. */
static int check_algorithm(const SSL *ssl, const SSL_CTX *context, int operation, int bits, int nid,
                           void *other, void *user)
{
    /* `other` is then the group's code, and RFC 7919 gives those groups 0x0100 to 0x01FF. */
    if (((unsigned)operation & SSL_SECOP_OTHER_TYPE) == SSL_SECOP_OTHER_CURVE &&
        *(const unsigned char *)other == 0x01) {
        return 0;
    }
    return atomic_load(&default_check)(ssl, context, operation, bits, nid, other, user);
}

static bool is_suite_allowed(const SSL_CTX *context, const char *name)
{
    STACK_OF(SSL_CIPHER) *allowed = SSL_CTX_get_ciphers(context);
    for (int i = 0; i < sk_SSL_CIPHER_num(allowed); i++) {
        if (strcmp(SSL_CIPHER_get_name(sk_SSL_CIPHER_value(allowed, i)), name) == 0) {
            return true;
        }
    }
    return false;
}

gb_err gb_crypto_policy_apply(SSL_CTX *context, bool has_shared_key, gb_err_info *info)
{
    char list[128] = "";
    for (size_t i = 0; i < sizeof suites / sizeof suites[0]; i++) {
        if (is_suite_allowed(context, suites[i])) {
            size_t len = strlen(list);
            (void)snprintf(list + len, sizeof list - len, "%s%s", len > 0 ? ":" : "", suites[i]);
        }
    }
    if (list[0] == '\0' || (has_shared_key && strstr(list, "SHA256") == NULL) ||
        SSL_CTX_set_ciphersuites(context, list) != 1) {
        return gb_err_info_set(
            info, GB_ETLS, 0,
            "this system's OpenSSL policy allows neither %s nor %s; allow one of "
            "them, or use certificates with %s",
            suites[0], suites[1], suites[2]);
    }
    if (SSL_CTX_get_security_level(context) < GB_OPENSSL_SECURITY_LEVEL) {
        SSL_CTX_set_security_level(context, GB_OPENSSL_SECURITY_LEVEL);
    }
    atomic_store(&default_check, SSL_CTX_get_security_callback(context));
    SSL_CTX_set_security_callback(context, check_algorithm);
    /* An unauthenticated peer could make a node decompress far more than the handshake's limit. */
    (void)SSL_CTX_set_options(context, NO_CERTIFICATE_COMPRESSION);
    return GB_OK;
}

#endif
