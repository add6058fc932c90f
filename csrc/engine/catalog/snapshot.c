/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot.c: see snapshot.h. A snapshot is its version, and each member with its instances. */
#include "engine/catalog/snapshot.h"

#include "engine/catalog/sources.h"
#include "platform/bytes.h"
#include "platform/forms.h"
#include "platform/utf8.h"

#define CATALOG_SNAPSHOT_VERSION 1
#define SAVED_FLAGS                                                                                \
    (GB_INSTANCE_IS_IN_OWN_ZONE | GB_INSTANCE_IS_RESTARTING | GB_INSTANCE_IS_TIMED_OUT)

/* ---- Writing --------------------------------------------------------------------------------- */

/* Writes all of a member, or nothing if it does not fit. */
static void save_source(const gb_engine *e, gb_writer *out, const gb_catalog_source *source,
                        gb_inheritance inheritance)
{
    if (source->by_id.count == 0 || inheritance.until <= e->now) {
        return;
    }
    gb_writer w = *out;
    if (w.len == 0) {
        gb_writer_u8(&w, CATALOG_SNAPSHOT_VERSION);
    }
    gb_writer_slice(&w, gb_record_group(source->origin));
    gb_writer_slice(&w, gb_record_key(source->origin));
    gb_writer_slice(&w, gb_record_value(source->origin));
    gb_writer_varint(&w, source->generation);
    gb_writer_varint(&w, inheritance.membership_version);
    gb_writer_varint(&w, inheritance.system_version);
    gb_writer_varint(&w, inheritance.until - e->now);
    gb_writer_varint(&w, source->grace_us);
    gb_writer_varint(&w, source->by_id.count);
    gb_table_walk walk = gb_table_walk_start(&source->by_id);
    for (const gb_listed *listed; (listed = gb_table_walk_next(&walk)) != NULL;) {
        gb_writer_slice(&w, gb_record_key(listed->record));
        gb_writer_slice(&w, gb_record_value(listed->record));
        gb_writer_u8(&w, listed->health);
        gb_writer_u8(&w, listed->flags);
    }
    if (!w.is_overflowed) {
        *out = w;
    }
}

/* How long the next process keeps a member's instances. A member that has announced no restart may
 * be about to restart too, so it gets this node's grace. */
static gb_inheritance inheritance_of(const gb_engine *e, const gb_catalog_source *source,
                                     uint64_t own_grace_us)
{
    gb_time_us until = source->grace_us > 0
                           ? earlier(source->grace_until, e->now + source->grace_us)
                           : e->now + own_grace_us;
    return (gb_inheritance){.membership_version = source->membership_version,
                            .system_version = source->system_version,
                            .until = until};
}

size_t gb_catalog_snapshot(const gb_engine *e, uint8_t *out, size_t capacity)
{
    const gb_catalog *c = gb_catalog_of(e);
    const gb_catalog_source *own = gb_sources_own(e);
    if (own == NULL || own->grace_us == 0) {
        return 0;
    }
    gb_writer w;
    gb_writer_init(&w, out, capacity);
    for (uint32_t slot = 0; slot < c->source_count; slot++) {
        const gb_catalog_source *source = c->sources[slot];
        if (source == NULL || source == own) {
            continue;
        }
        if (e->now < source->inheritance.until) {
            save_source(e, &w, source, source->inheritance);
        } else if (source->standing.status == GB_STATUS_ALIVE) {
            save_source(e, &w, source, inheritance_of(e, source, own->grace_us));
        }
    }
    GB_LIST_EACH(node, &c->inherited_list)
    {
        const gb_catalog_source *source = gb_inherited_of(node)->source;
        save_source(e, &w, source, source->inheritance);
    }
    return w.len;
}

/* ---- Reading --------------------------------------------------------------------------------- */

typedef struct saved_member {
    gb_delta origin;
    uint64_t generation;
    uint64_t membership_version;
    uint64_t system_version;
    uint64_t keep_us;
    uint64_t grace_us;
    uint64_t instance_count;
} saved_member;

typedef struct saved_instance {
    gb_delta record;
    gb_instance_form form;
    uint8_t health;
    uint8_t flags;
} saved_instance;

static void require_saved(gb_reader *r, bool condition)
{
    if (!condition) {
        gb_reader_fail(r, GB_EMALFORMED);
    }
}

static gb_slice read_saved_bytes(gb_reader *r, size_t size_max)
{
    uint64_t size = gb_reader_varint(r);
    require_saved(r, size <= size_max);
    return gb_reader_bytes(r, (size_t)size);
}

static saved_member read_saved_member(gb_reader *r)
{
    saved_member m = {.origin = {.type = GB_VALUE_BYTES}};
    m.origin.group = read_saved_bytes(r, GB_NAME_SIZE_MAX);
    m.origin.key = read_saved_bytes(r, GB_TAG_VALUE_SIZE_MAX);
    m.origin.value = read_saved_bytes(r, 2 * GB_HOST_SIZE_MAX + 1);
    m.generation = gb_reader_varint(r);
    m.membership_version = gb_reader_varint(r);
    m.system_version = gb_reader_varint(r);
    m.keep_us = gb_reader_varint(r);
    m.grace_us = gb_reader_varint(r);
    m.instance_count = gb_reader_varint(r);
    require_saved(r, gb_name_validate(m.origin.group) == GB_OK);
    require_saved(r, gb_form_count(m.origin.value, ' ') > 0);
    require_saved(r, m.keep_us <= GB_RESTART_GRACE_MAX_MS * ENGINE_MS);
    require_saved(r, m.grace_us <= GB_RESTART_GRACE_MAX_MS * ENGINE_MS);
    return m;
}

static void read_saved_instance(gb_reader *r, saved_instance *out)
{
    out->record = (gb_delta){.type = GB_VALUE_BYTES};
    out->record.key = read_saved_bytes(r, GB_INSTANCE_ID_SIZE_MAX);
    out->record.value = read_saved_bytes(r, GB_VALUE_SIZE_MAX);
    out->health = gb_reader_u8(r);
    out->flags = gb_reader_u8(r) & SAVED_FLAGS;
    bool is_decoded = gb_instance_decode_value(out->record.key, out->record.value, &out->form);
    require_saved(r, is_decoded && gb_instance_is_acceptable(&out->form.instance));
    require_saved(r, out->health <= GB_HEALTH_UNREACHABLE);
    if (is_decoded && gb_health_is_offered(out->health)) {
        require_saved(r, out->health == out->form.instance.health);
    }
}

static void skip_saved_instances(gb_reader *r, const saved_member *member)
{
    saved_instance saved;
    for (uint64_t i = 0; r->err == GB_OK && i < member->instance_count; i++) {
        read_saved_instance(r, &saved);
    }
}

bool gb_catalog_snapshot_is_valid(gb_slice snapshot)
{
    gb_reader r;
    gb_reader_init(&r, snapshot);
    require_saved(&r, snapshot.len <= GB_CATALOG_SNAPSHOT_SIZE_MAX);
    require_saved(&r, gb_reader_u8(&r) == CATALOG_SNAPSHOT_VERSION);
    while (r.err == GB_OK && gb_reader_remaining(&r) > 0) {
        const saved_member member = read_saved_member(&r);
        skip_saved_instances(&r, &member);
    }
    return r.err == GB_OK;
}

/* It is listed with generation 0, so sources.c treats it as an instance of a former generation. */
static gb_err inherit_instance(gb_engine *e, gb_reader *r, gb_catalog_source *source)
{
    saved_instance saved;
    read_saved_instance(r, &saved);
    GB_ASSERT(r->err == GB_OK);
    const gb_instance *in = &saved.form.instance;
    gb_listed wanted = {.origin = source->origin,
                        .weight = gb_instance_present_weight(in),
                        .health = saved.health,
                        .flags = saved.flags};
    gb_err err = gb_record_open(e->allocator, &saved.record, &wanted.record);
    if (err == GB_OK) {
        gb_listed *old = gb_index_find(e, &source->by_id, in->id);
        err = gb_index_put(e, &source->by_id, old, in->service, wanted);
        gb_record_release(e->allocator, wanted.record);
    }
    return err;
}

static gb_err inherit_member(gb_engine *e, gb_reader *r)
{
    const saved_member member = read_saved_member(r);
    GB_ASSERT(r->err == GB_OK);
    if (gb_sources_has_member(e, member.origin.group)) {
        skip_saved_instances(r, &member);
        return GB_OK;
    }
    const gb_inheritance inheritance = {.membership_version = member.membership_version,
                                        .system_version = member.system_version,
                                        .until = e->now + member.keep_us};
    gb_catalog_source *source = gb_sources_inherit(e, &member.origin, inheritance);
    if (source == NULL) {
        return GB_ENOMEM;
    }
    source->generation = member.generation;
    source->grace_us = member.grace_us;
    source->grace_until = member.grace_us > 0 ? inheritance.until : 0;
    gb_err err = GB_OK;
    for (uint64_t i = 0; err == GB_OK && i < member.instance_count; i++) {
        err = inherit_instance(e, r, source);
    }
    return err;
}

gb_err gb_catalog_snapshot_apply(gb_engine *e, gb_slice snapshot)
{
    gb_reader r;
    gb_reader_init(&r, snapshot);
    (void)gb_reader_u8(&r); /* the version */
    gb_err err = GB_OK;
    while (err == GB_OK && gb_reader_remaining(&r) > 0) {
        err = inherit_member(e, &r);
    }
    return err;
}
