/* SPDX-License-Identifier: Apache-2.0 */
/* dialer.h: resolving a host and connecting to one of its addresses. */
#ifndef GB_TRANSPORT_NET_DIALER_H
#define GB_TRANSPORT_NET_DIALER_H

#include "net/conn.h"

/* Dial for a link of the engine; it is told how it ends. `host` is borrowed. */
void gb_dial_start(gb_conn_set *set, uint64_t link, gb_slice host, uint16_t port,
                   uint64_t timeout_us, uint32_t attempt);
/* For conn.c: the handle of the last attempt has gone; try the next address. */
void gb_dial_next(gb_conn *conn);
/* For conn.c: the dial is over, whatever became of it. */
void gb_dial_free(gb_conn *conn);

#endif
