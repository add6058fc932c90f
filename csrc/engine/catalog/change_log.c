/* SPDX-License-Identifier: Apache-2.0 */
/* change_log.c: see change_log.h. */
#include "engine/catalog/change_log.h"

#include "platform/alloc.h"

static void release_change_log_entry(const gb_allocator *allocator, void *entry)
{
    gb_free(allocator, entry);
}

void gb_change_log_add(gb_engine *e, const gb_listed *changed, uint64_t revision)
{
    const gb_service *service = changed->service;
    GB_ASSERT(service->revision < revision);
    if (service->instances.count + service->lost.count < GB_CHANGE_LOG_SERVICE_SIZE_MIN) {
        return;
    }
    gb_slice member = gb_record_group(changed->origin);
    gb_slice id = gb_record_key(changed->record);
    gb_change_log_entry *entry = gb_alloc(e->allocator, sizeof *entry + member.len + id.len);
    if (entry == NULL) {
        return;
    }
    entry->revision = revision;
    entry->previous = service->revision;
    entry->member = (gb_slice){.base = entry->names, .len = member.len};
    entry->id = (gb_slice){.base = entry->names + member.len, .len = id.len};
    entry->hash = changed->hash;
    memcpy(entry->names, member.base, member.len);
    memcpy(entry->names + member.len, id.base, id.len);
    gb_catalog *c = gb_catalog_of(e);
    gb_change_log_entry *old =
        atomic_exchange(&c->change_log[revision % GB_CHANGE_LOG_LENGTH], entry);
    if (old != NULL) {
        gb_map_retire(e->map, release_change_log_entry, old);
    }
}

const gb_change_log_entry *gb_change_log_find(const gb_catalog *c, uint64_t revision)
{
    const gb_change_log_entry *entry = c->change_log[revision % GB_CHANGE_LOG_LENGTH];
    return entry != NULL && entry->revision == revision ? entry : NULL;
}

void gb_change_log_close(gb_engine *e)
{
    for (size_t i = 0; i < GB_CHANGE_LOG_LENGTH; i++) {
        gb_free(e->allocator, gb_catalog_of(e)->change_log[i]);
    }
}
