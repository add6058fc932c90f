/* SPDX-License-Identifier: Apache-2.0 */
/* tags.c: this node's tags, which are strings in its membership lane. */
#include "engine/membership/tags.h"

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

static const gb_record *find_tag(const gb_engine *e, gb_slice key)
{
    return gb_map_get(e->self, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_GROUP_TAGS), key);
}

static bool is_live(const gb_record *record)
{
    return record != NULL && !gb_record_is_tombstone(record);
}

/* Deleted tags have a limit too. Their tombstones stay in the membership lane, which must keep room
 * for this node's accusations. */
static gb_err check_room(const gb_engine *e, const gb_tag_changes *changes)
{
    size_t live_count = 0;
    size_t count = 0;
    for (gb_record *r = gb_map_first(e->self, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        if (gb_slice_equal(gb_record_group(r), gb_slice_from_str(GB_GROUP_TAGS))) {
            live_count += is_live(r) ? 1 : 0;
            count++;
        }
    }
    for (size_t i = 0; i < changes->delete_count; i++) {
        if (!is_live(find_tag(e, changes->deletes[i].key))) {
            return GB_ENOTFOUND;
        }
        live_count--;
    }
    for (size_t i = 0; i < changes->set_count; i++) {
        const gb_record *old = find_tag(e, changes->sets[i].key);
        live_count += is_live(old) ? 0 : 1;
        count += old != NULL ? 0 : 1;
    }
    return live_count <= GB_TAGS_MAX && count <= GB_TAG_KEYS_MAX ? GB_OK : GB_EKEYS;
}

static gb_err begin_change(gb_engine *e, gb_time_us now)
{
    engine_at(e, now);
    return engine_is_ending(e) ? GB_ECLOSED : self_publish_kept(e);
}

gb_err gb_tags_change(gb_engine *e, gb_time_us now, const gb_tag_changes *changes)
{
    gb_err err = GB_OK;
    for (size_t i = 0; err == GB_OK && i < changes->set_count; i++) {
        err = check_tag(changes->sets[i].key, changes->sets[i].value);
    }
    err = err == GB_OK ? begin_change(e, now) : err;
    err = err == GB_OK ? check_room(e, changes) : err;

    gb_slice group = gb_slice_from_str(GB_GROUP_TAGS);
    for (size_t i = 0; err == GB_OK && i < changes->delete_count; i++) {
        err = self_delete(e, GB_LANE_MEMBERSHIP, group, changes->deletes[i].key);
    }
    for (size_t i = 0; err == GB_OK && i < changes->set_count; i++) {
        const gb_tag *tag = &changes->sets[i];
        const gb_record *old = find_tag(e, tag->key);
        if (!is_live(old) || !gb_slice_equal(gb_record_value(old), tag->value)) {
            err = self_set(e, GB_LANE_MEMBERSHIP, group, tag->key, GB_VALUE_STRING, tag->value, 0);
        }
    }
    return err;
}
