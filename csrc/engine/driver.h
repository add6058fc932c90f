/* SPDX-License-Identifier: Apache-2.0 */
/* driver.h: engine functions for this library's transport that are not part of the public API. */
#ifndef GB_ENGINE_DRIVER_H
#define GB_ENGINE_DRIVER_H

#include "engine/core/authorizer.h"

/* Without an authorizer, every peer is accepted. */
void gb_engine_set_authorizer(gb_engine *engine, gb_authorizer authorize, void *user);

/* Publishes a small string about this node in GB_LANE_MEMBERSHIP, unless it has that value already.
 * `group` must not be one of the engine's own ("node", "accuse").
 * Errors: GB_ECLOSED, GB_EKEYS, GB_EVALUE_SIZE, GB_ENOMEM. */
gb_err gb_engine_set_fact(gb_engine *engine, gb_time_us now, gb_slice group, gb_slice key,
                          gb_slice value);

#endif
