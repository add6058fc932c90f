/* SPDX-License-Identifier: Apache-2.0 */
/* forget_reaped.h: forgetting members that are no longer listed, on all nodes.
 *
 * Each node has missing members and lost addresses of its own, or none. So the request is flooded
 * by its id, whether or not it changes anything on the way. The flood of forget.c cannot serve for
 * that: a node also starts one without an operator, when it finds that its peers have reaped a
 * member. */
#ifndef GB_ENGINE_MEMBERSHIP_FORGET_REAPED_H
#define GB_ENGINE_MEMBERSHIP_FORGET_REAPED_H

#include "engine/core/context.h"
#include "engine/core/link.h"

/* Forgets the member with this name or "HOST:PORT", or all that are not listed if `name` is empty.
 * Errors: GB_EUNKNOWN_NODE (this node knows nothing of that name), GB_EBUSY (the member is live),
 * GB_ENOMEM. */
gb_err gb_forget_everywhere(gb_engine *e, gb_slice name);
/* Handles FORGET. */
void gb_forget_receive(gb_engine *e, gb_link *link, gb_slice payload);

#endif
