/* SPDX-License-Identifier: Apache-2.0 */
/* https.c: TLS sessions with a node's certificate, for the HTTP server of the Swift library. */
#include "node/node.h"

#include <goferbroke_bridge.h>

#include "codec/out.h"
#include "tls/session.h"

#define READ_SIZE 4096

gb_err gb_bridge_https_open(gb_node *node, gb_tls_session **out)
{
    gb_reloader_state state;
    gb_reloader_read(node->security.reloader, &state);
    gb_err err = gb_security_get_policy(state.security)->has_certificate
                     ? gb_tls_open(state.security, GB_TLS_ACCEPT_HTTP, out)
                     : GB_ETLS;
    gb_security_release(state.security);
    return err;
}

void gb_bridge_https_close(gb_tls_session *session)
{
    gb_tls_close(session);
}

gb_err gb_bridge_https_receive(gb_tls_session *session, gb_slice bytes, gb_out *plain, gb_out *wire)
{
    gb_tls_failure failure;
    gb_err err = gb_tls_feed(session, bytes);
    if (err == GB_OK) {
        err = gb_tls_handshake(session, wire, &failure);
    }
    if (err != GB_OK) {
        return err;
    }
    while (err == GB_OK) {
        size_t size = 0;
        err = gb_out_reserve(plain, READ_SIZE);
        if (err == GB_OK) {
            err = gb_tls_read(session, plain->base + plain->len, READ_SIZE, &size, &failure);
        }
        plain->len += size;
    }
    return err == GB_EAGAIN ? GB_OK : err;
}

gb_err gb_bridge_https_send(gb_tls_session *session, gb_slice plain, gb_out *wire)
{
    gb_tls_failure failure;
    gb_err err = gb_tls_handshake(session, wire, &failure);
    return err == GB_OK ? gb_tls_write(session, plain, wire) : err;
}

void gb_bridge_https_shutdown(gb_tls_session *session, gb_out *wire)
{
    gb_tls_shutdown(session, wire);
}
