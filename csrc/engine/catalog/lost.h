/* SPDX-License-Identifier: Apache-2.0 */
/* lost.h: the instances that a pick can fall back to. sources.c decides which those are. */
#ifndef GB_ENGINE_CATALOG_LOST_H
#define GB_ENGINE_CATALOG_LOST_H

#include "engine/catalog/index.h"

#define GB_LOST_MAX 16384
#define GB_LOST_AGE_MAX (GB_FALLBACK_MAX_MS * ENGINE_MS)

/* An instance that was offered when its member was last heard. Only `node` ever changes. */
typedef struct gb_lost {
    gb_listed listed; /* with GB_HEALTH_DEAD and GB_INSTANCE_IS_FALLBACK */
    gb_time_us expires_at;
    gb_list_node node;
} gb_lost;

/* The time since its offer ended. A reader's `now` may be from just before that. */
static inline uint64_t gb_lost_age(const gb_lost *lost, gb_time_us now)
{
    gb_time_us horizon = now + GB_LOST_AGE_MAX;
    return horizon > lost->expires_at ? horizon - lost->expires_at : 0;
}

void gb_lost_open(gb_catalog *c);
gb_lost *gb_lost_find(const gb_engine *e, gb_slice member, gb_slice id);
/* Keeps a copy of an instance whose offer ended `age` ago. If it is lost already, it keeps its age.
 * Without memory, the instance is no fallback. */
void gb_lost_put(gb_engine *e, gb_slice service, const gb_listed *offered, uint64_t age);
/* `lost` may be NULL. */
void gb_lost_remove(gb_engine *e, gb_lost *lost);
void gb_lost_remove_member(gb_engine *e, gb_slice member);
/* Frees the expired ones, if that is due. */
void gb_lost_work(gb_engine *e);
void gb_lost_check(const gb_engine *e);
void gb_lost_close(gb_engine *e);

#endif
