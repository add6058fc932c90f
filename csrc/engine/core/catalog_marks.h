/* SPDX-License-Identifier: Apache-2.0 */
/* catalog_marks.h: lets lower folders mark the members whose service instances may have changed. */
#ifndef GB_ENGINE_CORE_CATALOG_MARKS_H
#define GB_ENGINE_CORE_CATALOG_MARKS_H

#include "engine/core/context.h"

#define GB_OFFERED_PREFIX "service."
#define GB_OFFLINE_PREFIX "offline."
#define GB_SERVICE_PREFIX_SIZE 8

/* One bit for each slot. */
typedef struct gb_catalog_marks {
    uint64_t changed[GB_PARTICIPANTS_MAX / 64];
    uint64_t replaced[GB_PARTICIPANTS_MAX / 64]; /* its newest records do not show all changes */
} gb_catalog_marks;

static inline void gb_catalog_mark(gb_engine *e, uint32_t slot, bool is_replaced)
{
    if (e->catalog.marks != NULL) {
        e->catalog.is_dirty = true;
        e->catalog.marks->changed[slot / 64] |= UINT64_C(1) << slot % 64;
        e->catalog.marks->replaced[slot / 64] |= (uint64_t)is_replaced << slot % 64;
    }
}

static inline bool gb_has_service_prefix(gb_slice key)
{
    return key.len >= GB_SERVICE_PREFIX_SIZE &&
           (memcmp(key.base, GB_OFFERED_PREFIX, GB_SERVICE_PREFIX_SIZE) == 0 ||
            memcmp(key.base, GB_OFFLINE_PREFIX, GB_SERVICE_PREFIX_SIZE) == 0);
}

#endif
