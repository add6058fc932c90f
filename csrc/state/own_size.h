/* SPDX-License-Identifier: Apache-2.0 */
/* own_size.h: the bytes of each participant's own values, which are those of its user lane.
 *
 * A value counts with its group, its key and its record's header. A deletion counts nothing, so
 * that deleting makes room at once. */
#ifndef GB_STATE_OWN_SIZE_H
#define GB_STATE_OWN_SIZE_H

#include "state/map.h"

/* What a record counts; 0 for NULL. */
static inline int32_t gb_own_size_of(const gb_record *record)
{
    if (record == NULL || gb_record_is_tombstone(record)) {
        return 0;
    }
    return (int32_t)(offsetof(gb_record, bytes) + gb_record_life_size(record) + record->group_size +
                     record->key_size + record->value_size);
}

/* Whether `limit` (0: none) refuses a write that adds `growth` to `size`. A writer that is over the
 * limit can still replace a value with one that is no larger. */
static inline bool gb_own_size_refuses(uint64_t limit, int64_t size, int32_t growth)
{
    return limit != 0 && growth > 0 && size + growth > (int64_t)limit;
}

/* Explains that refusal in `info`, which may be NULL. Returns GB_EKEYS. */
gb_err gb_own_size_refusal(uint64_t limit, int64_t size, int32_t growth, gb_err_info *info);

/* The owner's thread, for all of these. */

/* The size that self will have when the changes that wait for a version are published. */
uint64_t gb_map_own_size(const gb_map *map);
/* What a set of valid sizes would add to that. */
int32_t gb_map_own_growth(const gb_map *map, const gb_delta *write);
/* For any participant. While a reset or a new generation arrives, the larger copy counts. */
uint64_t gb_map_owner_size(const gb_map *map, const gb_participant *owner);
/* Only grows, and by at least as much as the published values of all owners do. */
uint64_t gb_map_intake_size(const gb_map *map);

#endif
