/* SPDX-License-Identifier: Apache-2.0 */
/* own.h: this node's announced instances, and the states of their checks. */
#ifndef GB_ENGINE_CATALOG_OWN_H
#define GB_ENGINE_CATALOG_OWN_H

#include "engine/catalog/state.h"

typedef struct gb_check_times {
    gb_time_us reported_at;
    gb_time_us started_at; /* when it last became GB_HEALTH_STARTING */
} gb_check_times;

typedef struct gb_own_instance {
    gb_list_node node;
    uint32_t id_hash;
    uint8_t health;
    bool fits_tag;     /* a tag can give its service and endpoint */
    gb_record *record; /* referenced */
    gb_slice service;  /* in the record */
    gb_time_us expires_at;
    gb_check_times times[]; /* for each check, and for one that a report may add */
} gb_own_instance;

static inline gb_own_instance *gb_own_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, gb_own_instance, node);
}

gb_own_instance *gb_own_find(const gb_engine *e, gb_slice id);
/* Errors: as the functions of services.h. */
gb_err gb_own_announce(gb_engine *e, const gb_instance *given, gb_err_info *info);
gb_err gb_own_report(gb_engine *e, gb_own_instance *own, const gb_service_change *report,
                     gb_err_info *info);
gb_err gb_own_withdraw(gb_engine *e, gb_own_instance *own);
/* Applies changed drains, and fails the checks whose TTL is over. */
void gb_own_work(gb_engine *e);
void gb_own_close(gb_engine *e);

#endif
