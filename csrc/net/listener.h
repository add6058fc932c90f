/* SPDX-License-Identifier: Apache-2.0 */
/* listener.h: a door of a node: accepts connections for its engine. Loop thread. */
#ifndef GB_TRANSPORT_NET_LISTENER_H
#define GB_TRANSPORT_NET_LISTENER_H

#include "net/conn.h"

struct gb_listener;

/* What a listener leaves to its owner. `user` is that of the listener's gb_conn_set. */
typedef struct gb_listener_policy {
    /* Called for each accepted socket. If it returns false, the socket is closed. */
    bool (*may_accept)(void *user, struct gb_listener *listener);
    /* Accepting has begun to fail. `text` is valid only during the call. */
    void (*problem)(void *user, gb_err code, const char *text);
    /* Called each time that a connection must wait because the process has no descriptor for it. */
    void (*lacks_descriptor)(void *user, const struct gb_listener *listener);
} gb_listener_policy;

typedef struct gb_listener {
    gb_conn_set *set; /* receives the accepted connections */
    const gb_listener_policy *policy;
    uv_poll_t poll;
    gb_timer pause; /* no descriptor was free: look again later */
    int fd;         /* -1: no such door */
    uint8_t role;
    bool is_local; /* a Unix socket */
    bool has_handle;
    bool was_full;   /* the host was told of this shortage */
    bool is_crowded; /* somebody was turned away, and nobody let in since */
} gb_listener;

/* Accept from `listener->fd`. Errors: GB_EIO, GB_ENOMEM. */
gb_err gb_listener_start(gb_listener *listener, gb_conn_set *set, const gb_listener_policy *policy,
                         uint8_t role);
/* Ends in a later turn; closes the descriptor. */
void gb_listener_stop(gb_listener *listener);

#endif
