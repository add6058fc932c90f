/* SPDX-License-Identifier: Apache-2.0 */
/* forget.h: removing a departed member from all nodes on request, before its retention ends. */
#ifndef GB_ENGINE_MEMBERSHIP_FORGET_H
#define GB_ENGINE_MEMBERSHIP_FORGET_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"

/* The departure age in an INDEX entry that marks a request. It exceeds every retention time, so a
 * node that does not know the mark also reaps the member, although it does not forward it. */
#define FORGET_DEPARTED UINT64_MAX

/* Makes the next tick reap a member that is dead or has left. Errors: as gb_engine_forget. */
gb_err forget_request(gb_engine *e, gb_slice name);
/* Sends the request for a member that is being reaped on every member link. */
void forget_forward(gb_engine *e, const gb_peer *peer);
/* Sends an INDEX entry for a reaped member. This function chooses the entry's index. */
void forget_send_entry(gb_engine *e, gb_link *link, gb_index_entry entry);

#endif
