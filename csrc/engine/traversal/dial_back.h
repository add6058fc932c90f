/* SPDX-License-Identifier: Apache-2.0 */
/* dial_back.h: finds out whether the peer of a new link can be dialled. */
#ifndef GB_ENGINE_TRAVERSAL_DIAL_BACK_H
#define GB_ENGINE_TRAVERSAL_DIAL_BACK_H

#include "engine/core/link.h"

/* A direct member link has opened, and `hello` is the peer's. */
void gb_dial_back_start(gb_engine *e, gb_link *link, const gb_hello *hello);
/* Makes the link's delayed first dial if it is due. Returns when to call again. */
gb_time_us gb_dial_back_first_due(gb_engine *e, gb_link *link);
/* Makes the further dials and the reports that are due on all links. Returns when to call again. */
gb_time_us gb_dial_backs_due(gb_engine *e);
void gb_dial_back_check(const gb_link *link);

#endif
