/* SPDX-License-Identifier: Apache-2.0 */
/* own.h: this node's announced instances, and the states of their checks. */
#ifndef GB_ENGINE_CATALOG_OWN_H
#define GB_ENGINE_CATALOG_OWN_H

#include "engine/catalog/state.h"

/* Why a check has failed since it last had another state. It only moves down this list, because an
 * overloaded server alternates between timeouts and errors, and each change would be gossiped. */
typedef enum gb_check_failure {
    GB_CHECK_FAILURE_NONE, /* also for a check that was announced as failing, without a cause */
    GB_CHECK_FAILURE_TIMEOUTS,
    GB_CHECK_FAILURE_OTHER,
} gb_check_failure;

typedef struct gb_check_times {
    gb_time_us reported_at;
    gb_time_us started_at; /* when it last became GB_HEALTH_STARTING */
    gb_check_failure failure;
} gb_check_times;

/* A service of which this node has announced at least one instance. */
typedef struct gb_own_service {
    gb_slice text; /* of `name` */
    gb_service_name name;
    gb_list instances;
    gb_heap candidates; /* the instances whose endpoint a tag can give, by health and id */
    gb_list_node taggable;
} gb_own_service;

typedef struct gb_own_instance {
    gb_slice id;       /* in the record */
    gb_record *record; /* referenced */
    gb_own_service *service;
    gb_list_node node;
    gb_list_node sibling;
    gb_heap_node candidate;
    gb_heap_node due;
    bool is_outdated;       /* its record may not show its drains or the host's tag yet */
    gb_check_times times[]; /* for each check, and for one that a report may add */
} gb_own_instance;

static inline gb_own_instance *gb_own_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, gb_own_instance, node);
}

static inline gb_own_instance *gb_own_of_sibling(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, gb_own_instance, sibling);
}

void gb_own_open(const gb_engine *e, gb_catalog *c);
gb_own_instance *gb_own_find(const gb_engine *e, gb_slice id);
gb_own_service *gb_own_find_service(const gb_engine *e, gb_slice name);
/* The instance for a service's tag: the healthiest, and then the one with the least id. Or NULL. */
const gb_own_instance *gb_own_representative(const gb_engine *e, gb_slice service);
/* Errors: as the functions of services.h. */
gb_err gb_own_announce(gb_engine *e, const gb_instance *given, gb_err_info *info);
gb_err gb_own_report(gb_engine *e, gb_own_instance *own, const gb_service_change *report,
                     gb_err_info *info);
gb_err gb_own_withdraw(gb_engine *e, gb_own_instance *own);
/* Makes gb_own_work compute the health of the instances in a scope (GB_DRAIN_…) again. */
void gb_own_outdate(gb_engine *e, uint8_t scope, gb_slice name);
/* Publishes the outdated instances again, and fails the checks whose TTL is over. */
void gb_own_work(gb_engine *e);
gb_time_us gb_own_due_at(const gb_catalog *c);
void gb_own_check(const gb_engine *e);
void gb_own_close(gb_engine *e);

#endif
