/* SPDX-License-Identifier: Apache-2.0 */
/* index.c: see index.h. */
#include "engine/catalog/index.h"

#include "engine/catalog/change_log.h"
#include "engine/core/effects.h"
#include "platform/alloc.h"

static uint32_t hash_of_service(const void *item)
{
    return ((const gb_service *)item)->hash;
}

uint32_t gb_listed_hash(const void *item)
{
    return ((const gb_listed *)item)->hash;
}

static uint32_t hash_of_id(const void *item)
{
    return ((const gb_listed *)item)->id_hash;
}

void gb_listed_release(const gb_allocator *allocator, void *object)
{
    gb_listed *listed = object;
    gb_record_release(allocator, listed->record);
    gb_record_release(allocator, listed->origin);
    gb_free(allocator, listed);
}

static void release_service(const gb_allocator *allocator, void *object)
{
    gb_table_deinit(&((gb_service *)object)->instances, allocator);
    gb_table_deinit(&((gb_service *)object)->lost, allocator);
    gb_free(allocator, object);
}

gb_service *gb_index_service(const gb_engine *e, gb_slice name)
{
    const gb_catalog *c = gb_catalog_of(e);
    gb_service_name lower;
    if (c == NULL || !gb_service_name_read(name, &lower)) {
        return NULL;
    }
    name = gb_service_name_text(&lower);
    gb_table_probe probe = gb_table_probe_start(&c->services, gb_catalog_hash(e, name));
    for (gb_service *service; (service = gb_table_probe_next(&probe)) != NULL;) {
        if (gb_slice_equal(gb_service_name_text(&service->name), name)) {
            return service;
        }
    }
    return NULL;
}

gb_listed *gb_index_find(const gb_engine *e, const gb_table *by_id, gb_slice id)
{
    gb_table_probe probe = gb_table_probe_start(by_id, gb_catalog_hash(e, id));
    for (gb_listed *listed; (listed = gb_table_probe_next(&probe)) != NULL;) {
        if (gb_slice_equal(gb_record_key(listed->record), id)) {
            return listed;
        }
    }
    return NULL;
}

static void revise_service(gb_catalog *c, gb_service *service)
{
    atomic_store(&service->revision, atomic_fetch_add(&c->revision, 1) + 1);
    if (!gb_list_node_is_linked(&service->changed)) {
        gb_list_push_back(&c->changed, &service->changed);
    }
}

void gb_index_note_change(gb_engine *e, const gb_listed *changed)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_change_log_add(e, changed, atomic_load(&c->revision) + 1);
    revise_service(c, changed->service);
}

static bool reserve_one(gb_engine *e, gb_table *table, gb_table_hash_fn hash_of)
{
    return gb_table_reserve(table, e->allocator, 1, hash_of, gb_map_table_retire(e->map)) == GB_OK;
}

gb_service *gb_index_open_service(gb_engine *e, gb_slice name)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_service *service = gb_index_service(e, name);
    if (service != NULL || !reserve_one(e, &c->services, hash_of_service)) {
        return service;
    }
    service = gb_alloc_zeroed(e->allocator, sizeof *service);
    if (service != NULL) {
        (void)gb_service_name_read(name, &service->name);
        service->hash = gb_catalog_hash(e, gb_service_name_text(&service->name));
        gb_table_insert(&c->services, service->hash, service);
        revise_service(c, service);
    }
    return service;
}

static bool look_the_same(const gb_listed *a, const gb_listed *b)
{
    return a->origin == b->origin && a->health == b->health && a->flags == b->flags &&
           gb_slice_equal(gb_record_value(a->record), gb_record_value(b->record));
}

static void unlist(gb_engine *e, gb_listed *listed)
{
    gb_table_remove(&listed->service->instances, listed->hash, listed);
    gb_index_note_change(e, listed);
}

gb_err gb_index_put(gb_engine *e, gb_table *by_id, gb_listed *old, gb_slice service,
                    gb_listed wanted)
{
    gb_catalog *c = gb_catalog_of(e);
    bool is_same = old != NULL && look_the_same(old, &wanted);
    if (is_same && old->record == wanted.record) {
        return GB_OK;
    }
    gb_slice id = gb_record_key(wanted.record);
    wanted.service = gb_index_open_service(e, service);
    wanted.revision = is_same ? old->revision : atomic_load(&c->revision) + 1;
    wanted.id_hash = gb_catalog_hash(e, id);
    wanted.hash = gb_map_key_hash(e->map, gb_record_group(wanted.origin), id);
    bool has_room = wanted.service != NULL && (old != NULL || reserve_one(e, by_id, hash_of_id)) &&
                    reserve_one(e, &wanted.service->instances, gb_listed_hash);
    gb_listed *listed = has_room ? gb_alloc(e->allocator, sizeof *listed) : NULL;
    if (listed == NULL) {
        return GB_ENOMEM;
    }
    *listed = wanted;
    (void)gb_record_ref(listed->record);
    (void)gb_record_ref(listed->origin);
    if (old != NULL && old->service == listed->service) {
        gb_table_replace(&listed->service->instances, listed->hash, old, listed);
    } else {
        gb_table_insert(&listed->service->instances, listed->hash, listed);
    }
    if (!is_same) {
        gb_index_note_change(e, listed);
    }
    if (old == NULL) {
        gb_table_insert(by_id, listed->id_hash, listed);
        return GB_OK;
    }
    if (old->service != listed->service) {
        unlist(e, old);
    }
    gb_table_replace(by_id, listed->id_hash, old, listed);
    gb_map_retire(e->map, gb_listed_release, old);
    return GB_OK;
}

void gb_index_remove(gb_engine *e, gb_table *by_id, gb_listed *listed)
{
    unlist(e, listed);
    gb_table_remove(by_id, listed->id_hash, listed);
    gb_map_retire(e->map, gb_listed_release, listed);
}

void gb_index_report(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_table_retire retire = gb_map_table_retire(e->map);
    for (gb_list_node *node; (node = gb_list_pop_front(&c->changed)) != NULL;) {
        gb_service *service = GB_CONTAINER_OF(node, gb_service, changed);
        gb_event event = event_make(e, GB_EVENT_SERVICE);
        event.text = gb_service_name_text(&service->name);
        effect_notify(e, &event);
        if (service->instances.count + service->lost.count > 0) {
            gb_table_shrink(&service->lost, e->allocator, gb_listed_hash, retire);
            gb_table_shrink(&service->instances, e->allocator, gb_listed_hash, retire);
            continue;
        }
        gb_table_remove(&c->services, service->hash, service);
        gb_map_retire(e->map, release_service, service);
        gb_table_shrink(&c->services, e->allocator, hash_of_service, retire);
    }
}

void gb_index_check_listed(const gb_engine *e, const gb_table *by_id, const gb_listed *listed)
{
    GB_ASSERT(gb_index_find(e, by_id, gb_record_key(listed->record)) == listed);
    GB_ASSERT(listed->weight > 0 && listed->revision <= listed->service->revision);
    gb_table_probe probe = gb_table_probe_start(&listed->service->instances, listed->hash);
    for (const gb_listed *other; (other = gb_table_probe_next(&probe)) != listed;) {
        GB_ASSERT(other != NULL);
    }
}

void gb_index_check(const gb_engine *e, size_t count)
{
    const gb_catalog *c = gb_catalog_of(e);
    GB_ASSERT(gb_list_is_empty(&c->changed));
    size_t sum = 0;
    gb_table_walk walk = gb_table_walk_start(&c->services);
    for (const gb_service *service; (service = gb_table_walk_next(&walk)) != NULL;) {
        GB_ASSERT(service->instances.count + service->lost.count > 0);
        GB_ASSERT(service->revision <= c->revision);
        sum += service->instances.count + service->lost.count;
    }
    GB_ASSERT(sum == count + c->lost.count);
}

void gb_index_close(gb_engine *e)
{
    gb_catalog *c = gb_catalog_of(e);
    gb_table_walk services = gb_table_walk_start(&c->services);
    for (gb_service *service; (service = gb_table_walk_next(&services)) != NULL;) {
        gb_table_walk walk = gb_table_walk_start(&service->instances);
        for (gb_listed *listed; (listed = gb_table_walk_next(&walk)) != NULL;) {
            gb_listed_release(e->allocator, listed);
        }
        release_service(e->allocator, service);
    }
    gb_table_deinit(&c->services, e->allocator);
    gb_change_log_close(e);
}
