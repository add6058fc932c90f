/* SPDX-License-Identifier: Apache-2.0 */
/* mirror.c: see mirror.h. */
#include "engine/catalog/mirror.h"

#include "engine/catalog/drains.h"
#include "engine/catalog/service_tags.h"
#include "engine/membership/self.h"
#include "engine/membership/tags.h"
#include "platform/bytes.h"

#include <stdio.h>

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
    return gb_slice_equal(gb_record_key(own->record), own->service);
}

void gb_mirror_note(gb_engine *e, const gb_own_instance *own)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_mirror *mirror = find_mirror(c, own->service);
    if (mirror != NULL) {
        mirror->is_outdated = true;
    } else if ((own->fits_tag && !c->is_short_of_tags) || has_default_id(own)) {
        c->may_lack_mirror = true;
    }
}

/* Replaces all tags of the service in one step. With port 0 it only deletes them. */
static gb_err write_tag(gb_engine *e, const gb_mirror *wanted, gb_slice output)
{
    bool is_offered = wanted->health == GB_HEALTH_HEALTHY;
    char key[GB_SERVICE_PREFIX_SIZE + UINT8_MAX + 1];
    char value[GB_TAG_VALUE_SIZE_MAX + 1];
    (void)snprintf(key, sizeof key, "%s%.*s", is_offered ? GB_OFFERED_PREFIX : GB_OFFLINE_PREFIX,
                   (int)wanted->name.size, (const char *)wanted->name.bytes);
    if (is_offered) {
        (void)snprintf(value, sizeof value, "%u", (unsigned)wanted->port);
    } else {
        (void)snprintf(value, sizeof value, "%u %s%s%.*s", (unsigned)wanted->port,
                       gb_health_name(wanted->health), output.len > 0 ? " " : "", (int)output.len,
                       (const char *)output.base);
    }
    const gb_tag tag = {gb_slice_from_str(key), gb_slice_from_str(value)};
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

/* A tag that the host has set is swapped for the time of a drain. */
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

/* The instance that stands for a service: the healthiest, and then the one with the least id. */
static const gb_own_instance *representative(const gb_catalog *c, gb_slice service)
{
    const gb_own_instance *best = NULL;
    GB_LIST_EACH(node, &c->own)
    {
        const gb_own_instance *own = gb_own_of(node);
        if (own->fits_tag && gb_slice_equal(own->service, service) &&
            (best == NULL || own->health < best->health ||
             (own->health == best->health &&
              gb_slice_compare(gb_record_key(own->record), gb_record_key(best->record)) < 0))) {
            best = own;
        }
    }
    return best;
}

static gb_err update_service(gb_engine *e, gb_service_name name)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_slice service = gb_service_name_text(&name);
    gb_service_tags tags;
    const gb_service_tag *tag = gb_service_tag_read(e->self, service, &tags);
    gb_mirror *mirror = find_mirror(c, service);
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
    const gb_own_instance *own = representative(c, service);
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

/* The host's tags, and then the services that have none. */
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
    GB_LIST_EACH(node, &c->own)
    {
        const gb_own_instance *own = gb_own_of(node);
        gb_service_name name;
        if (err != GB_OK || c->is_short_of_tags) {
            break;
        }
        if (own->fits_tag && find_mirror(c, own->service) == NULL &&
            gb_service_tags_find(&tags, own->service) == NULL &&
            gb_service_name_read(own->service, &name)) {
            err = update_service(e, name);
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

bool gb_catalog_is_host_tag(const gb_engine *e, gb_slice key)
{
    gb_catalog *c = gb_catalog_of(e);
    const gb_record *tag =
        gb_map_get(e->self, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_GROUP_TAGS), key);
    gb_service_name name;
    if (tag == NULL || gb_record_is_tombstone(tag) || !gb_service_of_tag(tag, &name)) {
        return false;
    }
    return c == NULL || find_mirror(c, gb_service_name_text(&name)) == NULL;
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
