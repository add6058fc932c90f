/* SPDX-License-Identifier: Apache-2.0 */
/* mirror.c: see mirror.h. */
#include "engine/catalog/mirror.h"

#include "engine/catalog/drains.h"
#include "engine/membership/self.h"
#include "platform/bytes.h"

#include <stdio.h>

#define MIRROR_KEY_SIZE (GB_SERVICE_PREFIX_SIZE + UINT8_MAX + 1)

static gb_mirror *find_mirror(gb_catalog *c, gb_slice service)
{
    for (uint32_t i = 0; i < c->mirror_count; i++) {
        if (gb_slice_equal(gb_service_name_text(&c->mirrors[i].name), service)) {
            return &c->mirrors[i];
        }
    }
    return NULL;
}

static void forget_mirror(gb_catalog *c, gb_mirror *mirror)
{
    if (mirror != NULL) {
        *mirror = c->mirrors[--c->mirror_count];
        c->may_lack_mirror = true; /* another service may want its place */
    }
}

static bool has_default_id(const gb_own_instance *own)
{
    return gb_slice_equal(own->id, own->service->text);
}

void gb_mirror_note(gb_engine *e, const gb_own_instance *own)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_mirror *mirror = find_mirror(c, own->service->text);
    bool fits_tag = gb_heap_node_is_linked(&own->candidate);
    if (mirror != NULL) {
        mirror->is_outdated = true;
    } else if ((fits_tag && !c->is_short_of_tags) || has_default_id(own)) {
        c->may_lack_mirror = true;
    }
}

static gb_slice key_of_mirror(const gb_mirror *mirror, char memory[MIRROR_KEY_SIZE])
{
    const char *prefix =
        mirror->health == GB_HEALTH_HEALTHY ? GB_OFFERED_PREFIX : GB_OFFLINE_PREFIX;
    (void)snprintf(memory, MIRROR_KEY_SIZE, "%s%.*s", prefix, (int)mirror->name.size,
                   (const char *)mirror->name.bytes);
    return gb_slice_from_str(memory);
}

static bool is_key_of_mirror(const gb_mirror *mirror, gb_slice key)
{
    char memory[MIRROR_KEY_SIZE];
    return gb_slice_equal(key_of_mirror(mirror, memory), key);
}

/* ---- The host's tags ------------------------------------------------------------------------- */

/* This node's service tag or its tombstone; NULL if there is neither. */
static const gb_record *find_service_tag(const gb_engine *e, gb_slice key, gb_service_name *name)
{
    const gb_record *record =
        gb_map_get(e->self, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_GROUP_TAGS), key);
    return record != NULL && gb_service_of_tag(record, name) ? record : NULL;
}

bool gb_catalog_is_host_tag(const gb_engine *e, gb_slice key)
{
    gb_service_name name;
    const gb_record *record = find_service_tag(e, key, &name);
    if (record == NULL || gb_record_is_tombstone(record)) {
        return false;
    }
    gb_catalog *c = gb_catalog_of(e);
    const gb_mirror *mirror = c != NULL ? find_mirror(c, gb_service_name_text(&name)) : NULL;
    return mirror == NULL || !is_key_of_mirror(mirror, key);
}

static bool is_set_offline_by_host(const gb_engine *e, const gb_service_tag *tag)
{
    return tag != NULL && tag->health != GB_HEALTH_HEALTHY && gb_catalog_is_host_tag(e, tag->key);
}

const gb_service_tag *gb_mirror_host_offline_tag(const gb_engine *e, gb_slice id,
                                                 gb_service_tags *memory)
{
    const gb_service_tag *tag = gb_service_tag_read(e->self, id, memory);
    return is_set_offline_by_host(e, tag) ? tag : NULL;
}

/* Leaves a service to the host's tag. It deletes the catalog's own tag, which would be mistaken for
 * one of the host once its mirror is forgotten. */
static gb_err yield_to_host(gb_engine *e, gb_mirror *mirror)
{
    char key[MIRROR_KEY_SIZE];
    const gb_tag tag = {.key = key_of_mirror(mirror, key)};
    gb_err err = gb_tags_change(e, e->now, &(gb_tag_changes){.deletes = &tag, .delete_count = 1});
    if (err != GB_OK && err != GB_ENOTFOUND) {
        return err;
    }
    forget_mirror(gb_catalog_of(e), mirror);
    return GB_OK;
}

static void note_host_tag(gb_engine *e, gb_tag changed)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_service_name name;
    const gb_record *record = find_service_tag(e, changed.key, &name);
    if (record == NULL) {
        return;
    }
    gb_slice service = gb_service_name_text(&name);
    gb_own_outdate(e, GB_DRAIN_INSTANCE, service);
    c->have_tags_changed = true;
    e->catalog.is_dirty = true;

    gb_mirror *mirror = find_mirror(c, service);
    bool is_set =
        !gb_record_is_tombstone(record) && gb_slice_equal(gb_record_value(record), changed.value);
    gb_service_tags tags;
    const gb_service_tag *tag = gb_service_tag_read(e->self, service, &tags);
    if (mirror == NULL || !is_set || tag == NULL) {
        return;
    }
    /* When the host sets the catalog's tag, even to the same value, the tag becomes the host's. The
     * exception is a healthy tag for an id that is also announced. */
    bool is_id_free = gb_own_find(e, service) == NULL;
    if (is_key_of_mirror(mirror, changed.key)) {
        if (is_id_free || tag->health != GB_HEALTH_HEALTHY) {
            forget_mirror(c, mirror);
        }
    } else if (is_id_free && mirror->health != GB_HEALTH_HEALTHY && tag->offered_port != 0) {
        (void)yield_to_host(e, mirror); /* without memory, the catalog's tag goes on hiding it */
    }
}

void gb_mirror_note_host_tags(gb_engine *e, const gb_tag_changes *changes)
{
    for (size_t i = 0; i < changes->set_count; i++) {
        note_host_tag(e, changes->sets[i]);
    }
    for (size_t i = 0; i < changes->delete_count; i++) {
        note_host_tag(e, (gb_tag){.key = changes->deletes[i].key});
    }
}

/* ---- The catalog's tags ---------------------------------------------------------------------- */

/* Replaces all tags of the service in one step. With port 0 it only deletes them. */
static gb_err write_tag(gb_engine *e, const gb_mirror *wanted, gb_slice output)
{
    char key[MIRROR_KEY_SIZE];
    char value[GB_TAG_VALUE_SIZE_MAX + 1];
    if (wanted->health == GB_HEALTH_HEALTHY) {
        (void)snprintf(value, sizeof value, "%u", (unsigned)wanted->port);
    } else {
        (void)snprintf(value, sizeof value, "%u %s%s%.*s", (unsigned)wanted->port,
                       gb_health_name(wanted->health), output.len > 0 ? " " : "", (int)output.len,
                       (const char *)output.base);
    }
    const gb_tag tag = {key_of_mirror(wanted, key), gb_slice_from_str(value)};
    gb_tag deletes[GB_TAGS_MAX];
    gb_tag_changes changes = {.sets = &tag, .set_count = wanted->port != 0, .deletes = deletes};
    for (const gb_record *r = gb_map_first(e->self, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        gb_service_name name;
        if (!gb_record_is_tombstone(r) && gb_service_of_tag(r, &name) &&
            gb_slice_equal(gb_service_name_text(&name), gb_service_name_text(&wanted->name)) &&
            (wanted->port == 0 || !gb_slice_equal(gb_record_key(r), tag.key)) &&
            changes.delete_count < GB_TAGS_MAX) {
            deletes[changes.delete_count++] = (gb_tag){.key = gb_record_key(r)};
        }
    }
    return gb_tags_change(e, e->now, &changes);
}

static gb_err delete_tags(gb_engine *e, gb_service_name name)
{
    gb_err err = write_tag(e, &(gb_mirror){.name = name}, gb_slice_from_str(""));
    if (err == GB_OK) {
        forget_mirror(gb_catalog_of(e), find_mirror(gb_catalog_of(e), gb_service_name_text(&name)));
    }
    return err;
}

/* Deleted tags keep their keys for a while, and short-lived services must not use them all up. */
static bool has_spare_keys(const gb_engine *e, const gb_service_name *service)
{
    uint32_t count = 0;
    for (const gb_record *r = gb_map_first(e->self, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        gb_service_name name;
        if (!gb_service_of_tag(r, &name)) {
            continue;
        }
        if (gb_slice_equal(gb_service_name_text(&name), gb_service_name_text(service))) {
            return true;
        }
        count++;
    }
    return count < GB_TAG_KEYS_MAX - 2 * GB_TAGS_MAX;
}

static gb_err keep_tag(gb_engine *e, gb_mirror wanted, gb_slice output)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_mirror *mirror = find_mirror(c, gb_service_name_text(&wanted.name));
    bool has_room =
        mirror != NULL || (c->mirror_count < GB_TAGS_MAX && has_spare_keys(e, &wanted.name));
    gb_err err = has_room ? write_tag(e, &wanted, output) : GB_EKEYS;
    if (err == GB_EKEYS) {
        c->is_short_of_tags = true;
        return delete_tags(e, wanted.name); /* an outdated tag would be worse than none */
    }
    if (err == GB_OK) {
        *(mirror != NULL ? mirror : &c->mirrors[c->mirror_count++]) = wanted;
    }
    return err;
}

/* Replaces the host's `service.` tag by an `offline.` tag while a drain applies, and restores it
 * afterwards. */
static gb_err drain_host_tag(gb_engine *e, gb_mirror *mirror, const gb_service_tag *tag)
{
    gb_slice service = gb_service_name_text(&tag->name);
    gb_mirror wanted = {.name = tag->name, .kind = GB_MIRROR_DRAINED_TAG};
    /* The host may have set its tag again meanwhile. */
    wanted.port = tag->offered_port != 0 ? tag->offered_port : tag->port;
    gb_slice reason;
    if (gb_drains_of(e, service, service, &reason) != 0) {
        wanted.health = GB_HEALTH_DRAINING;
        bool is_due = tag->health == GB_HEALTH_HEALTHY ||
                      (tag->health == GB_HEALTH_DRAINING && mirror == NULL);
        return is_due ? keep_tag(e, wanted, gb_slice_from_str("")) : GB_OK;
    }
    gb_err err = mirror != NULL ? write_tag(e, &wanted, gb_slice_from_str("")) : GB_OK;
    if (err == GB_OK) {
        forget_mirror(gb_catalog_of(e), mirror);
    }
    return err;
}

static gb_err update_service(gb_engine *e, gb_service_name name)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_slice service = gb_service_name_text(&name);
    gb_service_tags tags;
    const gb_service_tag *tag = gb_service_tag_read(e->self, service, &tags);
    gb_mirror *mirror = find_mirror(c, service);
    bool is_overruled = is_set_offline_by_host(e, tag);
    if (is_overruled && mirror != NULL) {
        return yield_to_host(e, mirror); /* update_others comes back to the host's tag */
    }
    if (is_overruled && gb_own_find(e, service) != NULL) {
        return GB_OK; /* that instance follows the tag */
    }
    if (mirror != NULL &&
        (tag == NULL || tag->port != mirror->port || tag->health != mirror->health)) {
        forget_mirror(c, mirror); /* the host has changed the tag */
        mirror = NULL;
    } else if (mirror != NULL) {
        mirror->is_outdated = false;
    }
    /* The host's tag is an instance of its own, unless an announced one has taken its id. */
    if (tag != NULL && (mirror == NULL || mirror->kind == GB_MIRROR_DRAINED_TAG) &&
        gb_own_find(e, service) == NULL) {
        return drain_host_tag(e, mirror, tag);
    }
    const gb_own_instance *own = gb_own_representative(e, service);
    if (own == NULL) {
        return tag != NULL ? delete_tags(e, name) : GB_OK;
    }
    gb_instance_form form;
    (void)gb_instance_decode(own->record, &form);
    const gb_instance *in = &form.instance;
    const gb_mirror wanted = {
        .name = name,
        .kind = gb_instance_is_simple(in) ? GB_MIRROR_SIMPLE : GB_MIRROR_SUMMARY,
        .port = in->port,
        .health = gb_health_is_offered(in->health) ? GB_HEALTH_HEALTHY : in->health};
    return keep_tag(e, wanted,
                    in->health == GB_HEALTH_FAILING ? in->output : gb_slice_from_str(""));
}

/* The host's tags, and then the services that have none. The room for tags bounds both loops. */
static gb_err update_others(gb_engine *e, gb_catalog *c)
{
    gb_err err = GB_OK;
    gb_service_tags tags;
    gb_service_tags_read(e->self, &tags);
    for (uint32_t i = 0; err == GB_OK && i < tags.count; i++) {
        if (find_mirror(c, gb_service_name_text(&tags.items[i].name)) == NULL) {
            err = update_service(e, tags.items[i].name);
        }
    }
    c->is_short_of_tags = false;
    GB_LIST_EACH(node, &c->taggable)
    {
        const gb_own_service *service = GB_CONTAINER_OF(node, gb_own_service, taggable);
        if (err != GB_OK || c->is_short_of_tags) {
            break;
        }
        if (find_mirror(c, service->text) == NULL &&
            gb_service_tags_find(&tags, service->text) == NULL) {
            err = update_service(e, service->name);
        }
    }
    return err;
}

static gb_err publish_summaries(gb_engine *e, const gb_catalog *c)
{
    uint8_t names[GB_TAGS_MAX * (GB_SERVICE_NAME_SIZE_MAX + 1)];
    gb_writer writer;
    gb_writer_init(&writer, names, sizeof names);
    for (uint32_t i = 0; i < c->mirror_count; i++) {
        if (c->mirrors[i].kind == GB_MIRROR_SUMMARY) {
            gb_writer_bytes(&writer, gb_service_name_text(&c->mirrors[i].name));
            gb_writer_u8(&writer, ' ');
        }
    }
    gb_slice value = gb_writer_slice_of(&writer);
    return value.len == 0 && gb_catalog_fact(e->self, GB_CATALOG_SUMMARIES) == NULL
               ? GB_OK
               : self_set_fact(e, gb_slice_from_str(GB_CATALOG_GROUP),
                               gb_slice_from_str(GB_CATALOG_SUMMARIES), value);
}

gb_err gb_mirror_work(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_err err = GB_OK;
    /* Backwards, because the last mirror takes the place of a forgotten one. */
    for (uint32_t i = c->mirror_count; err == GB_OK && i-- > 0;) {
        if (c->mirrors[i].is_outdated || c->have_tags_changed) {
            err = update_service(e, c->mirrors[i].name);
        }
    }
    if (err == GB_OK && (c->may_lack_mirror || c->have_tags_changed)) {
        err = update_others(e, c);
    }
    err = publish_summaries(e, c) == GB_OK ? err : GB_ENOMEM;
    c->may_lack_mirror = false;
    c->have_tags_changed = err != GB_OK;
    return err;
}

void gb_mirror_check(const gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    GB_ASSERT(c->mirror_count <= GB_TAGS_MAX);
    if (c->have_tags_changed || engine_is_ending(e) || e->own.kept != NULL) {
        return;
    }
    for (uint32_t i = 0; i < c->mirror_count; i++) {
        const gb_mirror *mirror = &c->mirrors[i];
        gb_slice service = gb_service_name_text(&mirror->name);
        GB_ASSERT(find_mirror(c, service) == mirror);
        gb_service_tags tags;
        const gb_service_tag *tag = gb_service_tag_read(e->self, service, &tags);
        GB_ASSERT(tag != NULL && tag->port == mirror->port && tag->health == mirror->health);
        if (mirror->kind != GB_MIRROR_DRAINED_TAG) {
            const gb_own_instance *own = gb_own_representative(e, service);
            GB_ASSERT(own != NULL);
            GB_ASSERT(gb_health_is_offered((uint8_t)own->candidate.key) ==
                      gb_health_is_offered(tag->health));
        }
    }
}

bool gb_mirror_make_room(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    const gb_mirror *spare = NULL;
    for (uint32_t i = 0; c != NULL && i < c->mirror_count; i++) {
        const gb_mirror *mirror = &c->mirrors[i];
        if (mirror->kind == GB_MIRROR_SUMMARY ||
            (mirror->kind == GB_MIRROR_SIMPLE && c->is_short_of_tags &&
             (spare == NULL || spare->kind != GB_MIRROR_SUMMARY))) {
            spare = mirror;
        }
    }
    return spare != NULL && delete_tags(e, spare->name) == GB_OK;
}
