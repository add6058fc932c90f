/* SPDX-License-Identifier: Apache-2.0 */
/* handshake.h: what each side offers and requires in a handshake, and why one failed. */
#ifndef GB_TRANSPORT_TLS_HANDSHAKE_H
#define GB_TRANSPORT_TLS_HANDSHAKE_H

#include "tls/credentials.h"
#include "tls/session.h"

/* The state of one connection's authentication. OpenSSL's callbacks point to it, so it must not
 * move. */
typedef struct gb_handshake {
    SSL *ssl;
    const gb_security *security;
    gb_tls_side side;
    const uint8_t *key; /* the shared key in use, inside `security`; NULL for none */
    const char *key_id;
    char psk_identity[24];                 /* what a dialler offers */
    char unknown_key_id[GB_SHORT_ID_SIZE]; /* what the peer offered instead; empty for nothing */
    bool is_certificate_verified;
    gb_access access;
    int64_t expires_at;
    gb_tls_failure failure; /* its text is empty until the connection has failed */
} gb_handshake;

/* Sets up a new context. It keeps its algorithms, and gets no credentials. */
bool gb_handshake_prepare_context(SSL_CTX *context);

/* Configures `ssl` for `side`. Borrows `ssl` and `security`. False without memory. */
bool gb_handshake_init(gb_handshake *handshake, SSL *ssl, const gb_security *security,
                       gb_tls_side side);

/* Call when OpenSSL has completed the handshake. False, with `handshake->failure` set, if the peer
 * has not proved enough. */
bool gb_handshake_finish(gb_handshake *handshake);

/* Sets `handshake->failure` from OpenSSL's error queue, unless a callback has already set it. */
void gb_handshake_explain(gb_handshake *handshake);

/* As gb_tls_verify and gb_tls_check_name. */
bool gb_handshake_verify(gb_handshake *handshake, const gb_security *security,
                         gb_tls_failure *failure);
bool gb_handshake_check_name(const gb_handshake *handshake, const gb_security *security,
                             gb_slice name, gb_tls_failure *failure);

#endif
