/* SPDX-License-Identifier: Apache-2.0 */
/* value_form.h: the deltas that carry shared values (docs/WIRE.md).
 *
 * The group "shared/GROUP" has the writes of users. The group "shared/" itself has two kinds of
 * bookkeeping, which purge.h explains: marks and purge records. */
#ifndef GB_ENGINE_SHARED_VALUE_FORM_H
#define GB_ENGINE_SHARED_VALUE_FORM_H

#include <goferbroke/shared.h>

#include "engine/shared/stamped.h"
#include "state/record.h"

#define GB_SHARED_PREFIX_SIZE (sizeof GB_GROUP_SHARED - 1)
/* Everything in a delta's value except the user's bytes. */
#define GB_WRITE_HEADER_SIZE_MAX (GB_STAMPED_HEADER_SIZE + GB_NAME_SIZE_MAX + 1 + 8 + 5 + 10)
/* Room for the key of a mark or a purge record. */
#define GB_WRITE_OWN_KEY_SIZE 32u

/* Beside GB_VALUE_… in gb_write.type. */
enum {
    GB_WRITE_MARK = 253,
    GB_WRITE_PURGE = 254,
};

/* Identifies a write. */
typedef struct gb_write_id {
    uint64_t process; /* its high half is the second of that process's first write */
    uint32_t number;  /* counts the writes of the process, from 1 */
} gb_write_id;

typedef struct gb_write {
    uint64_t stamp;
    gb_slice writer;
    uint8_t type;
    gb_write_id id;
    uint64_t written_ms; /* at most the stamp's millisecond */
    gb_slice value;
} gb_write;

static inline bool gb_is_shared_group(gb_slice group)
{
    return group.len >= GB_SHARED_PREFIX_SIZE &&
           memcmp(group.base, GB_GROUP_SHARED, GB_SHARED_PREFIX_SIZE) == 0;
}
static inline bool gb_write_is_value(const gb_write *write)
{
    return write->type < GB_VALUE_TYPE_COUNT;
}

/* The group of the deltas, in `buffer`; empty if `group` is empty or too long. */
gb_slice gb_shared_group(gb_slice group, uint8_t buffer[GB_GROUP_SIZE_MAX]);
/* The key of a mark or a purge record, in `buffer`. */
gb_slice gb_write_own_key(const gb_write *write, char buffer[GB_WRITE_OWN_KEY_SIZE]);
/* Checks any record of a shared group, except the value of a purge record. */
bool gb_write_is_valid(const gb_record *record);
/* For a valid record. The slices point into it. */
gb_write gb_write_view(const gb_record *record);
/* `buffer` needs GB_WRITE_HEADER_SIZE_MAX more bytes than the value. Returns the part used. */
gb_slice gb_write_encode(const gb_write *write, uint8_t *buffer);

#endif
