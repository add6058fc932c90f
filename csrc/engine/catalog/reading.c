/* SPDX-License-Identifier: Apache-2.0 */
/* reading.c: lists and picks instances, on any thread. */
#include "engine/catalog/sources.h"

#include "engine/catalog/change_log.h"
#include "engine/catalog/lost.h"
#include "platform/alloc.h"
#include "platform/forms.h"

#include <stdlib.h>

/* A walk can miss both a new instance and the one that it replaces, so it is repeated after a
 * change. It never misses an instance that stays. */
#define WALKS_MAX 4

typedef struct found {
    const gb_allocator *allocator;
    const gb_listed **items;
    size_t count;
    size_t capacity;
    gb_time_us now;
    uint64_t fallback_us; /* it also takes the instances that have been lost for less than this */
    gb_slice member;      /* unless it is empty, it takes only the instances of this member */
} found;

static bool add_found(found *f, const gb_listed *listed)
{
    if (f->member.len > 0 && !gb_slice_equal(gb_record_group(listed->origin), f->member)) {
        return true;
    }
    if (f->count == f->capacity) {
        f->capacity = 2 * f->capacity + 16;
        void *items = gb_realloc_array(f->allocator, (void *)f->items, f->capacity, sizeof(void *));
        if (items == NULL) {
            return false;
        }
        f->items = (const gb_listed **)items;
    }
    f->items[f->count++] = listed;
    return true;
}

/* These three return false if there is no memory. */
static bool collect_lost(found *f, const gb_service *service)
{
    gb_table_walk walk = gb_table_walk_start(&service->lost);
    for (const gb_lost *lost; (lost = gb_table_walk_next(&walk)) != NULL;) {
        if (gb_lost_age(lost, f->now) < f->fallback_us && !add_found(f, &lost->listed)) {
            return false;
        }
    }
    return true;
}

static bool collect_service(found *f, const gb_service *service)
{
    size_t start = f->count;
    uint64_t revision = UINT64_MAX;
    for (int i = 0; service != NULL && i < WALKS_MAX && revision != service->revision; i++) {
        revision = service->revision;
        f->count = start;
        gb_table_walk walk = gb_table_walk_start(&service->instances);
        for (const gb_listed *listed; (listed = gb_table_walk_next(&walk)) != NULL;) {
            if (!add_found(f, listed)) {
                return false;
            }
        }
        if (f->fallback_us > 0 && !collect_lost(f, service)) {
            return false;
        }
    }
    return true;
}

static bool collect_all(found *f, const gb_catalog *c)
{
    gb_table_walk walk = c == NULL ? (gb_table_walk){0} : gb_table_walk_start(&c->services);
    for (const gb_service *service; (service = gb_table_walk_next(&walk)) != NULL;) {
        if (!collect_service(f, service)) {
            return false;
        }
    }
    return true;
}

static int compare_listed(const void *left, const void *right)
{
    const gb_listed *a = *(const gb_listed *const *)left;
    const gb_listed *b = *(const gb_listed *const *)right;
    int order = a->service == b->service
                    ? 0
                    : gb_slice_compare(gb_service_name_text(&a->service->name),
                                       gb_service_name_text(&b->service->name));
    if (order == 0) {
        order = gb_slice_compare(gb_record_group(a->origin), gb_record_group(b->origin));
    }
    return order != 0 ? order
                      : gb_slice_compare(gb_record_key(a->record), gb_record_key(b->record));
}

static bool is_fallback(const gb_listed *listed)
{
    return (listed->flags & GB_INSTANCE_IS_FALLBACK) != 0;
}

static const gb_instance *read_listed(const gb_listed *listed, gb_instance_form *form)
{
    (void)gb_instance_decode(listed->record, form);
    gb_instance *in = &form->instance;
    gb_slice hosts = gb_record_value(listed->origin);
    size_t space = gb_form_find(hosts, ' ');
    in->host = in->address;
    if (in->address.len == 0) {
        in->host = gb_form_part(hosts, 0, space);
        in->other_host = gb_form_part(hosts, space + 1, hosts.len);
    }
    in->service = gb_service_name_text(&listed->service->name);
    in->node = gb_record_group(listed->origin);
    in->zone = gb_record_key(listed->origin);
    in->output.len = in->health == listed->health ? in->output.len : 0;
    in->health = listed->health;
    in->flags = (in->flags & ~GB_INSTANCE_IS_TIMED_OUT) | listed->flags;
    in->revision = listed->revision;
    in->weight = is_fallback(listed) ? listed->weight : in->weight;
    return in;
}

static bool show_listed(const gb_listed *listed, gb_instance_visitor *visit, void *user)
{
    gb_instance_form form;
    return visit(user, read_listed(listed, &form));
}

static void show_lost(const gb_service *service, gb_time_us now, gb_lost_visitor *visit, void *user)
{
    gb_table_walk walk = service == NULL ? (gb_table_walk){0} : gb_table_walk_start(&service->lost);
    for (const gb_lost *lost; (lost = gb_table_walk_next(&walk)) != NULL;) {
        if (now < lost->expires_at) {
            gb_instance_form form;
            visit(user, read_listed(&lost->listed, &form),
                  (uint32_t)(gb_lost_age(lost, now) / ENGINE_MS));
        }
    }
}

void gb_catalog_visit_lost(const gb_engine *e, gb_time_us now, gb_slice service,
                           gb_lost_visitor *visit, void *user)
{
    const gb_catalog *c = gb_catalog_of(e);
    if (service.len > 0) {
        show_lost(gb_index_service(e, service), now, visit, user);
    } else if (c != NULL) {
        gb_table_walk walk = gb_table_walk_start(&c->services);
        for (const gb_service *each; (each = gb_table_walk_next(&walk)) != NULL;) {
            show_lost(each, now, visit, user);
        }
    }
}

static gb_err list_sorted(const gb_engine *e, gb_slice service, gb_slice member,
                          gb_instance_visitor *visit, void *user)
{
    found f = {.allocator = e->allocator, .member = member};
    bool is_whole = service.len == 0 ? collect_all(&f, gb_catalog_of(e))
                                     : collect_service(&f, gb_index_service(e, service));
    if (is_whole && f.count > 1) {
        qsort((void *)f.items, f.count, sizeof(void *), compare_listed);
    }
    for (size_t i = 0; is_whole && i < f.count; i++) {
        /* The walk can meet an instance twice if it is withdrawn and announced meanwhile. */
        bool is_repeated =
            i > 0 && compare_listed((const void *)&f.items[i - 1], (const void *)&f.items[i]) == 0;
        if (!is_repeated && !show_listed(f.items[i], visit, user)) {
            break;
        }
    }
    gb_free(e->allocator, (void *)f.items);
    return is_whole ? GB_OK : GB_ENOMEM;
}

gb_err gb_catalog_list(const gb_engine *e, gb_slice service, gb_instance_visitor *visit, void *user)
{
    return list_sorted(e, service, gb_slice_make(NULL, 0), visit, user);
}

gb_err gb_catalog_list_on(const gb_engine *e, gb_slice member, gb_instance_visitor *visit,
                          void *user)
{
    return member.len == 0 ? GB_OK : list_sorted(e, gb_slice_make(NULL, 0), member, visit, user);
}

/* The present state of an instance that the change log names. */
typedef struct changed_instance {
    const gb_change_log_entry *entry;
    const gb_listed *listed;
    const gb_lost *lost;
} changed_instance;

typedef struct changed_instances {
    changed_instance *items;
    size_t count;
    size_t capacity;
} changed_instances;

/* The items of the table begin with a gb_listed. */
static const void *find_changed(const gb_table *table, const gb_change_log_entry *entry)
{
    gb_table_probe probe = gb_table_probe_start(table, entry->hash);
    for (const gb_listed *listed; (listed = gb_table_probe_next(&probe)) != NULL;) {
        if (gb_slice_equal(gb_record_key(listed->record), entry->id) &&
            gb_slice_equal(gb_record_group(listed->origin), entry->member)) {
            return listed;
        }
    }
    return NULL;
}

static changed_instance read_changed(const gb_service *service, const gb_change_log_entry *entry)
{
    /* The engine may move the instance between the two tables during these reads. Reading `lost`
     * both before and after `instances` finds it in either direction. */
    const gb_lost *lost_before = find_changed(&service->lost, entry);
    const gb_listed *listed = find_changed(&service->instances, entry);
    const gb_lost *lost = find_changed(&service->lost, entry);
    return (changed_instance){entry, listed, lost != NULL ? lost : lost_before};
}

/* False if the change log has a gap, or there is no memory. */
static bool collect_changed(const gb_engine *e, const gb_service *service, uint64_t since,
                            uint64_t revision, changed_instances *out)
{
    out->count = 0;
    while (revision > since) {
        const gb_change_log_entry *entry = gb_change_log_find(gb_catalog_of(e), revision);
        if (entry == NULL) {
            return false;
        }
        GB_ASSERT(entry->previous < revision && out->count < GB_CHANGE_LOG_LENGTH);
        if (out->count == out->capacity) {
            out->capacity = 2 * out->capacity + 16;
            void *items =
                gb_realloc_array(e->allocator, out->items, out->capacity, sizeof *out->items);
            if (items == NULL) {
                return false;
            }
            out->items = items;
        }
        out->items[out->count++] = read_changed(service, entry);
        revision = entry->previous;
    }
    return true;
}

static int compare_changed(const void *left, const void *right)
{
    const gb_change_log_entry *a = ((const changed_instance *)left)->entry;
    const gb_change_log_entry *b = ((const changed_instance *)right)->entry;
    int order = gb_slice_compare(a->member, b->member);
    return order != 0 ? order : gb_slice_compare(a->id, b->id);
}

static void show_changed(const changed_instance *changed, gb_time_us now, gb_changed_visitor *visit,
                         void *user)
{
    gb_instance_form listed_form;
    gb_instance_form lost_form;
    gb_changed_instance shown = {.member = changed->entry->member, .id = changed->entry->id};
    if (changed->listed != NULL) {
        shown.listed = read_listed(changed->listed, &listed_form);
    }
    if (changed->lost != NULL && now < changed->lost->expires_at) {
        shown.lost = read_listed(&changed->lost->listed, &lost_form);
        shown.lost_ms = (uint32_t)(gb_lost_age(changed->lost, now) / ENGINE_MS);
    }
    visit(user, &shown);
}

uint64_t gb_catalog_visit_changed(const gb_engine *e, gb_time_us now, gb_slice service,
                                  uint64_t since, gb_changed_visitor *visit, void *user)
{
    const gb_service *named = gb_index_service(e, service);
    changed_instances changed = {0};
    uint64_t revision = 0;
    bool is_whole = named != NULL;
    for (int i = 0; is_whole && i < WALKS_MAX && revision != named->revision; i++) {
        revision = named->revision;
        is_whole = collect_changed(e, named, since, revision, &changed);
    }
    if (is_whole && changed.count > 1) {
        qsort(changed.items, changed.count, sizeof *changed.items, compare_changed);
    }
    for (size_t i = 0; is_whole && i < changed.count; i++) {
        if (i == 0 || compare_changed(&changed.items[i - 1], &changed.items[i]) != 0) {
            show_changed(&changed.items[i], now, visit, user);
        }
    }
    gb_free(e->allocator, changed.items);
    return is_whole ? revision : 0;
}

gb_err gb_catalog_find_own(const gb_engine *e, gb_slice id, gb_instance_visitor *visit, void *user)
{
    const gb_catalog_source *own = gb_sources_own(e);
    const gb_listed *listed = own != NULL ? gb_index_find(e, &own->by_id, id) : NULL;
    if (listed != NULL) {
        (void)show_listed(listed, visit, user);
    }
    return GB_OK;
}

static bool has_instance_tag(const gb_listed *listed, gb_slice tag)
{
    gb_instance_form form;
    (void)gb_instance_decode(listed->record, &form);
    for (uint32_t i = 0; i < form.instance.tag_count; i++) {
        if (gb_slice_equal(form.tags[i], tag)) {
            return true;
        }
    }
    return false;
}

static void keep_tagged(found *f, gb_slice tag)
{
    size_t count = 0;
    for (size_t i = 0; i < f->count; i++) {
        if (has_instance_tag(f->items[i], tag)) {
            f->items[count++] = f->items[i];
        }
    }
    f->count = count;
}

static uint32_t share_of(const gb_listed *listed, uint8_t flags)
{
    bool is_usable = gb_health_is_offered(listed->health) ||
                     (flags & (GB_INSTANCE_IS_TIMED_OUT | GB_INSTANCE_IS_FALLBACK)) != 0;
    return is_usable && (listed->flags & flags) == flags ? listed->weight : 0;
}

/* Among the instances with these flags. Unless those ask for timed-out or lost ones, they must be
 * offered. */
static const gb_listed *choose_listed(const found *f, uint8_t flags, uint64_t random)
{
    uint64_t total = 0;
    for (size_t i = 0; i < f->count; i++) {
        total += share_of(f->items[i], flags);
    }
    uint64_t sum = 0;
    for (size_t i = 0; total > 0 && i < f->count; i++) {
        sum += share_of(f->items[i], flags);
        if (sum > random % total) {
            return f->items[i];
        }
    }
    return NULL;
}

static const gb_listed *choose_nearest(const found *f, uint8_t flags, uint64_t random)
{
    const gb_listed *chosen =
        choose_listed(f, (uint8_t)(flags | GB_INSTANCE_IS_IN_OWN_ZONE), random);
    return chosen != NULL ? chosen : choose_listed(f, flags, random);
}

gb_err gb_catalog_pick(const gb_engine *e, gb_slice service, uint64_t random,
                       gb_instance_visitor *visit, void *user)
{
    return gb_catalog_pick_with(e, 0, service, &(gb_pick_options){0}, false, random, visit, user);
}

gb_err gb_catalog_pick_with(const gb_engine *e, gb_time_us now, gb_slice service,
                            const gb_pick_options *options, bool allows_timed_out, uint64_t random,
                            gb_instance_visitor *visit, void *user)
{
    gb_err err = atomic_load(&e->shared.is_synced) ? GB_ENOTFOUND : GB_EAGAIN;
    found f = {.allocator = e->allocator,
               .now = now,
               .fallback_us = earlier(options->fallback_ms, GB_FALLBACK_MAX_MS) * ENGINE_MS};
    const gb_listed *chosen = NULL;
    if (collect_service(&f, gb_index_service(e, service))) {
        if (options->tag.len > 0) {
            keep_tagged(&f, options->tag);
        }
        chosen = choose_nearest(&f, 0, random);
        if (chosen == NULL && allows_timed_out) {
            chosen = choose_nearest(&f, GB_INSTANCE_IS_TIMED_OUT, random);
        }
        chosen = chosen != NULL ? chosen : choose_nearest(&f, GB_INSTANCE_IS_FALLBACK, random);
    } else {
        err = GB_ENOMEM;
    }
    gb_free(e->allocator, (void *)f.items);
    if (chosen == NULL) {
        return err;
    }
    (void)show_listed(chosen, visit, user);
    return GB_OK;
}

uint64_t gb_catalog_revision(const gb_engine *e, gb_slice service)
{
    const gb_catalog *c = gb_catalog_of(e);
    if (service.len == 0) {
        return c == NULL ? 0 : c->revision;
    }
    const gb_service *named = gb_index_service(e, service);
    return named == NULL ? 0 : named->revision;
}
