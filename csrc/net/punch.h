/* SPDX-License-Identifier: Apache-2.0 */
/* punch.h: the socket of a TCP hole punch. Loop thread. */
#ifndef GB_TRANSPORT_NET_PUNCH_H
#define GB_TRANSPORT_NET_PUNCH_H

#include "net/conn.h"

/* Dials the numeric address of a GB_EFFECT_PUNCH from the local address and port of the link
 * `carrier`, so that a NAT uses the mapping that the common peer has seen. The owner hears
 * `connected` or `closed`. An acceptor then behaves as if the peer had dialled it. */
void gb_punch_start(gb_conn_set *set, const gb_effect *effect, uint64_t carrier, bool is_acceptor);

#endif
