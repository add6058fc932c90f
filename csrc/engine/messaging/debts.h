/* SPDX-License-Identifier: Apache-2.0 */
/* debts.h: attributes what the first sync waits for to the members that could deliver it.
 *
 * Each wait in sync.c that a member can prolong has a part here. A lane that several members have
 * is a debt of each, so it shrinks for all of them, whoever sends it. */
#ifndef GB_ENGINE_MESSAGING_DEBTS_H
#define GB_ENGINE_MESSAGING_DEBTS_H

#include "engine/core/debt.h"

/* For another live member. It takes linear time in the number of members if `peer` has a link. */
gb_debt gb_debt_of(const gb_engine *e, const gb_peer *peer);

#endif
