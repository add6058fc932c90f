/* SPDX-License-Identifier: Apache-2.0 */
/* change_log.h: the instances of the latest changes, so that readers need not list a service. */
#ifndef GB_ENGINE_CATALOG_CHANGE_LOG_H
#define GB_ENGINE_CATALOG_CHANGE_LOG_H

#include "engine/catalog/index.h"

/* Listing a smaller service is cheap, so its changes take no memory here. */
#define GB_CHANGE_LOG_SERVICE_SIZE_MIN 16

/* It never changes once it is in the change log. */
typedef struct gb_change_log_entry {
    uint64_t revision;
    uint64_t previous; /* the service's revision before this change */
    gb_slice member;
    gb_slice id;
    uint32_t hash;   /* of member and id */
    uint8_t names[]; /* the bytes of both */
} gb_change_log_entry;

/* Call it before the service gets `revision`. Without memory it leaves a gap, and readers list. */
void gb_change_log_add(gb_engine *e, const gb_listed *changed, uint64_t revision);
/* Any thread, inside a read section. NULL if that change was left out or has been overwritten. */
const gb_change_log_entry *gb_change_log_find(const gb_catalog *c, uint64_t revision);
void gb_change_log_close(gb_engine *e);

#endif
