/* SPDX-License-Identifier: Apache-2.0 */
/* floors.h: for each key, a stamp that none of its purged deletions exceeds.
 *
 * A purged deletion can return from an old data directory, so a new write is stamped above the
 * floor of its key. One floor for all keys would be safe, but one deletion from a clock that is
 * ahead would then raise all stamps. So the latest deletions have floors of their own. */
#ifndef GB_ENGINE_SHARED_FLOORS_H
#define GB_ENGINE_SHARED_FLOORS_H

#include "platform/buf.h"
#include "platform/bytes.h"

/* Each takes about 8 bytes in a full summary. */
#define GB_FLOORS_MAX 8192u

/* New writes follow a stamp floor only up to this value, which no real clock reaches. Otherwise a
 * faulty member could raise the floors so far that no valid stamp is left. */
#define FLOOR_FOLLOWED_MAX (GB_STAMP_MAX / 4 * 3)

/* Normalized floors have at most GB_FLOORS_MAX keys, sorted by hash, each once and above `common`.
 * `keys.err` keeps a failed allocation. */
typedef struct gb_floors {
    uint64_t common; /* of all keys; 0: none */
    gb_buf keys;
} gb_floors;

void gb_floors_init(gb_floors *floors, const gb_allocator *allocator);
void gb_floors_deinit(gb_floors *floors);

/* These two leave `floors` to be normalized. `group` is that of the delta. */
void gb_floors_add(gb_floors *floors, gb_slice group, gb_slice key, uint64_t stamp);
void gb_floors_add_all(gb_floors *floors, const gb_floors *other);
/* No floor falls: the lowest ones beyond the limit raise `common`. */
void gb_floors_normalize(gb_floors *floors);

/* The functions below take normalized floors. */
uint64_t gb_floors_get(const gb_floors *floors, gb_slice group, gb_slice key);
/* Raises each floor to that of `other`. Errors (nothing changed): GB_ENOMEM. */
gb_err gb_floors_merge(gb_floors *floors, const gb_floors *other);
/* `out` keeps the error. */
void gb_floors_encode(const gb_floors *floors, gb_buf *out);
/* Any bytes are safe. `out` is empty, or NULL to only check them. */
bool gb_floors_read(gb_reader *reader, gb_floors *out);

#endif
