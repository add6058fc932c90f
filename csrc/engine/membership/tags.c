/* SPDX-License-Identifier: Apache-2.0 */
/* tags.c: this node's tags, which are strings in its membership lane. */
#include <goferbroke/messaging.h>

#include "engine/core/context.h"
#include "engine/membership/self.h"
#include "engine/replication/admission.h"
#include "platform/limits.h"
#include "platform/utf8.h"
#include "state/map.h"

#include <string.h>

_Static_assert(GB_TAG_VALUE_SIZE_MAX <= GB_NAME_SIZE_MAX, "a tag is validated as a name");

static gb_err check_tag(gb_slice key, gb_slice value)
{
    if (key.len > GB_TAG_KEY_SIZE_MAX) {
        return GB_EKEY_SIZE;
    }
    if (value.len > GB_TAG_VALUE_SIZE_MAX) {
        return GB_EVALUE_SIZE;
    }
    bool is_valid = gb_name_validate(key) == GB_OK && memchr(key.base, '=', key.len) == NULL &&
                    (value.len == 0 || gb_name_validate(value) == GB_OK);
    return is_valid ? GB_OK : GB_EINVAL;
}

/* Tombstones have a bound too, because they take the room that suspicion reports need. */
static bool has_room_for(const gb_engine *e, gb_slice key)
{
    uint32_t live_count = 0;
    uint32_t count = 0;
    for (gb_record *r = gb_map_first(e->self, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        if (gb_slice_equal(gb_record_group(r), gb_slice_from_str(GB_GROUP_TAGS)) &&
            !gb_slice_equal(gb_record_key(r), key)) {
            live_count += gb_record_is_tombstone(r) ? 0 : 1;
            count++;
        }
    }
    return live_count < GB_TAGS_MAX && count < GB_TAG_KEYS_MAX;
}

static gb_err begin_change(gb_engine *e, gb_time_us now)
{
    engine_at(e, now);
    return e->is_stopped || e->is_leaving ? GB_ECLOSED : self_publish_kept(e);
}

gb_err gb_engine_set_tag(gb_engine *e, gb_time_us now, gb_slice key, gb_slice value)
{
    gb_err err = check_tag(key, value);
    if (err == GB_OK) {
        err = begin_change(e, now);
    }
    if (err != GB_OK) {
        return err;
    }
    gb_slice group = gb_slice_from_str(GB_GROUP_TAGS);
    const gb_record *old = gb_map_get(e->self, GB_LANE_MEMBERSHIP, group, key);
    if (old != NULL && !gb_record_is_tombstone(old) &&
        gb_slice_equal(gb_record_value(old), value)) {
        return GB_OK;
    }
    return has_room_for(e, key)
               ? self_set(e, GB_LANE_MEMBERSHIP, group, key, GB_VALUE_STRING, value, 0)
               : GB_EKEYS;
}

gb_err gb_engine_delete_tag(gb_engine *e, gb_time_us now, gb_slice key)
{
    gb_err err = begin_change(e, now);
    return err != GB_OK ? err
                        : self_delete(e, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_GROUP_TAGS), key);
}
