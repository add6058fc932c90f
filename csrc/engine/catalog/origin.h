/* SPDX-License-Identifier: Apache-2.0 */
/* origin.h: where a member's instances are: its addresses, its zone, and whether it is on this
 * host. */
#ifndef GB_ENGINE_CATALOG_ORIGIN_H
#define GB_ENGINE_CATALOG_ORIGIN_H

#include "engine/core/peer.h"

bool gb_host_is_loopback(gb_slice host);
/* Empty if it has none. */
gb_slice gb_origin_zone(const gb_participant *p);
/* Replaces the owned `*origin` (see gb_listed), which may be NULL, if it is outdated.
 * Errors: GB_ENOMEM. */
gb_err gb_origin_update(const gb_engine *e, const gb_peer *peer, gb_record **origin,
                        bool *is_changed);
gb_slice gb_origin_host(const gb_record *origin);
/* Whether there is evidence now that the member, which is shown with `host`, runs on this host. */
bool gb_origin_is_here(const gb_engine *e, const gb_peer *peer, gb_slice host);

#endif
