/* SPDX-License-Identifier: Apache-2.0 */
/* index.h: the instances by service, which other threads read without a lock. */
#ifndef GB_ENGINE_CATALOG_INDEX_H
#define GB_ENGINE_CATALOG_INDEX_H

#include "engine/catalog/state.h"

/* One instance as this node sees it. It never changes once it is in the index. */
typedef struct gb_listed {
    gb_record *record; /* a valid instance */
    /* Shared by the instances of a member. The group is its name, and the key its zone. The value
     * is its host, a space, and its host of the other family. */
    gb_record *origin;
    struct gb_service *service;
    uint64_t generation;
    uint64_t revision;
    uint32_t id_hash;
    uint32_t hash;   /* of member and id */
    uint16_t weight; /* in its present state */
    uint8_t health;
    uint8_t flags; /* the GB_INSTANCE_… that are not in the record */
} gb_listed;

/* `by_id` is the table of one member's instances. */
gb_listed *gb_index_find(const gb_engine *e, const gb_table *by_id, gb_slice id);
/* Adds a copy of `wanted` in place of `old`, which may be NULL. It takes references of its own, and
 * fills in the service, revision and hashes. A walk of `by_id` may go on unless `old` is NULL.
 * Errors: GB_ENOMEM (nothing changed). */
gb_err gb_index_put(gb_engine *e, gb_table *by_id, gb_listed *old, gb_slice service,
                    gb_listed wanted);
void gb_index_remove(gb_engine *e, gb_table *by_id, gb_listed *listed);
/* Emits one GB_EVENT_SERVICE for each service that has changed. */
void gb_index_report(gb_engine *e);
/* Asserts that the instance is listed under its id and its service. */
void gb_index_check_listed(const gb_engine *e, const gb_table *by_id, const gb_listed *listed);
/* Asserts that the services have `count` instances in all. */
void gb_index_check(const gb_engine *e, size_t count);
void gb_index_close(gb_engine *e);

/* Any thread, inside a read section. */
typedef struct gb_service {
    gb_table instances;
    gb_table lost; /* of gb_lost; see lost.h */
    _Atomic uint64_t revision;
    gb_list_node changed;
    uint32_t hash;
    gb_service_name name;
} gb_service;
gb_service *gb_index_service(const gb_engine *e, gb_slice name);

/* For lost.c. A service without entries lasts until gb_index_report. NULL: no memory. */
gb_service *gb_index_open_service(gb_engine *e, gb_slice name);
/* Call it after the change, so that a reader with the new revision finds the new state. */
void gb_index_note_change(gb_engine *e, const gb_listed *changed);
/* These two take anything that begins with a gb_listed. */
uint32_t gb_listed_hash(const void *item);
void gb_listed_release(const gb_allocator *allocator, void *object);

#endif
