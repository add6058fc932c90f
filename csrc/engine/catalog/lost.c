/* SPDX-License-Identifier: Apache-2.0 */
/* lost.c: see lost.h. */
#include "engine/catalog/lost.h"

#include "platform/alloc.h"

/* Readers compare the age themselves, so one late sweep can serve many instances. */
#define LOST_SWEEP_DELAY (10 * ENGINE_S)

static gb_lost *lost_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, gb_lost, node);
}

void gb_lost_open(gb_catalog *c)
{
    gb_list_init(&c->lost_list);
    c->lost_sweep_at = GB_NO_TIME;
}

gb_lost *gb_lost_find(const gb_engine *e, gb_slice member, gb_slice id)
{
    const gb_catalog *c = gb_catalog_of(e);
    if (c->lost.count == 0) {
        return NULL;
    }
    gb_table_probe probe = gb_table_probe_start(&c->lost, gb_map_key_hash(e->map, member, id));
    for (gb_lost *lost; (lost = gb_table_probe_next(&probe)) != NULL;) {
        if (gb_slice_equal(gb_record_key(lost->listed.record), id) &&
            gb_slice_equal(gb_record_group(lost->listed.origin), member)) {
            return lost;
        }
    }
    return NULL;
}

void gb_lost_remove(gb_engine *e, gb_lost *lost)
{
    if (lost == NULL) {
        return;
    }
    gb_catalog *c = gb_catalog_of(e);
    gb_table_remove(&lost->listed.service->lost, lost->listed.hash, lost);
    gb_table_remove(&c->lost, lost->listed.hash, lost);
    gb_list_remove(&lost->node);
    gb_index_note_change(e, &lost->listed);
    gb_map_retire(e->map, gb_listed_release, lost);
}

static bool reserve_lost(gb_engine *e, gb_table *table)
{
    return gb_table_reserve(table, e->allocator, 1, gb_listed_hash, gb_map_table_retire(e->map)) ==
           GB_OK;
}

static void add_lost(gb_engine *e, gb_slice name, gb_listed listed, gb_time_us expires_at)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_service *service = gb_index_open_service(e, name);
    bool has_room = service != NULL && reserve_lost(e, &service->lost) && reserve_lost(e, &c->lost);
    gb_lost *lost = has_room ? gb_alloc_zeroed(e->allocator, sizeof *lost) : NULL;
    if (lost == NULL) {
        return;
    }
    (void)gb_record_ref(listed.record);
    (void)gb_record_ref(listed.origin);
    listed.service = service;
    listed.revision = atomic_load(&c->revision) + 1;
    lost->listed = listed;
    lost->expires_at = expires_at;
    gb_list_push_back(&c->lost_list, &lost->node);
    gb_table_insert(&c->lost, listed.hash, lost);
    gb_table_insert(&service->lost, listed.hash, lost);
    gb_index_note_change(e, &lost->listed);
    c->lost_sweep_at = earlier(c->lost_sweep_at, expires_at + LOST_SWEEP_DELAY);
    if (e->catalog.former_until < expires_at) {
        e->catalog.former_until = expires_at;
    }
}

void gb_lost_put(gb_engine *e, gb_slice service, const gb_listed *offered, uint64_t age)
{
    GB_ASSERT(gb_health_is_offered(offered->health));
    gb_catalog *c = gb_catalog_of(e);
    gb_slice member = gb_record_group(offered->origin);
    gb_slice id = gb_record_key(offered->record);
    gb_listed listed = *offered;
    listed.health = GB_HEALTH_DEAD;
    listed.flags =
        (uint8_t)((offered->flags & GB_INSTANCE_IS_IN_OWN_ZONE) | GB_INSTANCE_IS_FALLBACK);
    listed.hash = gb_map_key_hash(e->map, member, id);
    gb_lost *old = gb_lost_find(e, member, id);
    if (old != NULL) {
        add_lost(e, service, listed, old->expires_at);
        gb_lost_remove(e, old);
    } else if (age < GB_LOST_AGE_MAX) {
        add_lost(e, service, listed, e->now + GB_LOST_AGE_MAX - age);
    }
    if (c->lost.count > GB_LOST_MAX) {
        gb_lost_remove(e, lost_of(gb_list_first(&c->lost_list)));
    }
}

void gb_lost_remove_member(gb_engine *e, gb_slice member)
{
    GB_LIST_EACH_SAFE(node, next, &gb_catalog_of(e)->lost_list)
    {
        if (gb_slice_equal(gb_record_group(lost_of(node)->listed.origin), member)) {
            gb_lost_remove(e, lost_of(node));
        }
    }
}

void gb_lost_work(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    if (e->now < c->lost_sweep_at) {
        return;
    }
    c->lost_sweep_at = GB_NO_TIME;
    GB_LIST_EACH_SAFE(node, next, &c->lost_list)
    {
        gb_lost *lost = lost_of(node);
        if (e->now >= lost->expires_at) {
            gb_lost_remove(e, lost);
        } else {
            c->lost_sweep_at = earlier(c->lost_sweep_at, lost->expires_at + LOST_SWEEP_DELAY);
        }
    }
    gb_table_shrink(&c->lost, e->allocator, gb_listed_hash, gb_map_table_retire(e->map));
}

void gb_lost_check(const gb_engine *e)
{
    const gb_catalog *c = gb_catalog_of(e);
    size_t count = 0;
    GB_LIST_EACH(node, &c->lost_list)
    {
        const gb_lost *lost = lost_of(node);
        gb_slice member = gb_record_group(lost->listed.origin);
        GB_ASSERT(gb_lost_find(e, member, gb_record_key(lost->listed.record)) == lost);
        GB_ASSERT(c->lost_sweep_at <= lost->expires_at + LOST_SWEEP_DELAY);
        gb_instance_form form;
        bool is_decoded = gb_instance_decode(lost->listed.record, &form);
        GB_ASSERT(is_decoded && gb_health_is_offered(form.instance.health));
        count++;
    }
    GB_ASSERT(count == c->lost.count && count <= GB_LOST_MAX);
}

void gb_lost_close(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    GB_LIST_EACH_SAFE(node, next, &c->lost_list)
    {
        gb_listed_release(e->allocator, lost_of(node));
    }
    gb_table_deinit(&c->lost, e->allocator);
}
