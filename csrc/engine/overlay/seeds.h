/* SPDX-License-Identifier: Apache-2.0 */
/* seeds.h: dialling seeds to join. */
#ifndef GB_ENGINE_OVERLAY_SEEDS_H
#define GB_ENGINE_OVERLAY_SEEDS_H

#include <goferbroke/engine.h>

#include "engine/core/context.h"
#include "engine/core/link.h"

/* NULL if no seed has this address. */
gb_seed *gb_seeds_find(const gb_engine *e, gb_slice host, uint16_t port);
bool gb_seed_is_among(const gb_seed *seed, const gb_address *addresses, uint32_t count);
bool gb_seed_is_address_of(const gb_engine *e, const gb_seed *seed, const gb_peer *peer);
/* The later seeds move down by one. A link of the seed stays open. */
void gb_seeds_remove(gb_engine *e, gb_seed *seed);
void gb_seeds_dial(gb_engine *e, uint32_t index);
/* Reports the member that a seed leads to. */
void gb_seeds_answered(gb_engine *e, uint32_t index, gb_slice name);
gb_time_us join_due(gb_engine *e);
/* Do all seeds belong to other clusters? */
bool join_is_refused_everywhere(const gb_engine *e);
void join_seed_closed(gb_engine *e, gb_link *link, gb_err code, gb_slice text);
/* The dial of a seed has reached this node itself. */
void join_seed_met_self(gb_engine *e, gb_link *link);
/* The dial of a seed has become a link to `peer`. */
void join_seed_met(gb_engine *e, uint32_t index, const gb_peer *peer);
/* Are we part of a cluster by now? */
void join_check(gb_engine *e);
void join_deinit(gb_engine *e);

#endif
