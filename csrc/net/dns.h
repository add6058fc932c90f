/* SPDX-License-Identifier: Apache-2.0 */
/* dns.h: names to addresses, without waiting on the loop. */
#ifndef GB_TRANSPORT_NET_DNS_H
#define GB_TRANSPORT_NET_DNS_H

#include "runtime/loop/loop.h"

#include <sys/socket.h>

typedef struct gb_dns_request gb_dns_request;

/* `status` 0 and `count` addresses with their port (lent for the call), or a UV_EAI_… code.
 * `reason` (lent) explains that code, or is empty. */
typedef void (*gb_dns_done_fn)(void *user, int status, const char *reason,
                               const struct sockaddr_storage *addresses, uint32_t count);

/* Resolve for TCP; `done` is called once in a later turn, unless the request is abandoned.
 * Returns lent until then; NULL: no memory. Loop thread, as all of these. */
gb_dns_request *gb_dns_start(gb_loop *loop, const char *host, uint16_t port, gb_dns_done_fn done,
                             void *user);
/* The answer is not wanted any more; it is looked for all the same, and remembered. */
void gb_dns_abandon(gb_dns_request *request);
/* What the name meant when it was resolved last, at most GB_DIAL_ADDRESSES_MAX addresses, lent as
 * long as the request; returns how many, 0: never yet. */
uint32_t gb_dns_recall(const gb_dns_request *request, const struct sockaddr_storage **addresses);

/* The loop is to end: no more lookups are begun. true: threads still look for names. */
bool gb_dns_stop(gb_loop *loop);
/* Forget all names of a loop that runs no more. */
void gb_dns_deinit(gb_loop *loop);

#endif
