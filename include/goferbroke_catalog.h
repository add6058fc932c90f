/* SPDX-License-Identifier: Apache-2.0 */
/* goferbroke_catalog.h: the service catalog of a bare engine, for the node and the Swift library.
 * Like goferbroke_bridge.h, it is not installed and may change in any release. */
#ifndef GB_CATALOG_H
#define GB_CATALOG_H

#include <goferbroke/services.h>

/* What a drain applies to. Of the rules that match an instance, the narrowest decides. */
enum {
    GB_DRAIN_NODE = 0,
    GB_DRAIN_SERVICE = 1,
    GB_DRAIN_INSTANCE = 2,
    GB_DRAIN_NAMED = 3, /* one of the three, chosen as by gb_node_drain_services */
};

/* gb_service_change.kind, and the fields that each uses */
enum {
    GB_SERVICE_ANNOUNCE = 1, /* instance */
    GB_SERVICE_WITHDRAW = 2, /* name */
    GB_SERVICE_REPORT = 3,   /* name, check, health, output */
    /* scope, name, output (the reason). These two also remove the narrower rules that they cover.
     */
    GB_SERVICE_DRAIN = 4,
    GB_SERVICE_RESUME = 5,
    /* The same fields. These two change only that one rule. */
    GB_SERVICE_ADD_DRAIN = 6,
    GB_SERVICE_REMOVE_DRAIN = 7,
    GB_SERVICE_RESTART = 8, /* grace_ms */
    /* Drains the announced instances for good, unless a restart was announced. */
    GB_SERVICE_LEAVE = 9,
    GB_SERVICE_CANCEL_RESTART = 10,
};

typedef struct gb_service_change {
    uint8_t kind;
    uint8_t scope;
    uint8_t health;
    bool is_timed_out; /* a report of GB_HEALTH_FAILING: the check got no answer in time */
    uint32_t grace_ms;
    const gb_instance *instance;
    gb_slice name;
    gb_slice check;
    gb_slice output;
} gb_service_change;

/* The change is lent for the call. */
typedef void gb_drain_visitor(void *user, const gb_service_change *change);

/* Errors: as the functions of services.h. */
gb_err gb_catalog_change(gb_engine *e, gb_time_us now, const gb_service_change *change,
                         gb_err_info *info);
/* Visits the changes that give a new process the same drains, in the order to apply them. */
void gb_catalog_visit_drains(const gb_engine *e, gb_drain_visitor *visit, void *user);
/* Visits that one of them, if it exists. A service's name is in lower case, the node's is empty. */
void gb_catalog_find_drain(const gb_engine *e, uint8_t scope, gb_slice name,
                           gb_drain_visitor *visit, void *user);
/* Visits this node's instance with exactly this id as gb_catalog_list shows it, if there is one. */
gb_err gb_catalog_find_own(const gb_engine *e, gb_slice id, gb_instance_visitor *visit, void *user);
/* Whether the host has set this `service.` or `offline.` tag of this node, and not the catalog. */
bool gb_catalog_is_host_tag(const gb_engine *e, gb_slice key);

#define GB_CATALOG_SNAPSHOT_SIZE_MAX (8 << 20)
/* After GB_SERVICE_RESTART, writes the other members' instances for the next process. It leaves out
 * the members that do not fit. Returns the size, which is 0 if there is nothing to pass on. */
size_t gb_catalog_snapshot(const gb_engine *e, uint8_t *out, size_t capacity);
/* Lists those instances until their members' records arrive, and at most for the grace. Call it
 * before the join, and only within the grace. Errors: GB_EMALFORMED, GB_ECLOSED, GB_ENOMEM. */
gb_err gb_catalog_inherit(gb_engine *e, gb_time_us now, gb_slice snapshot);

/* As the reading functions of services.h. Any thread, inside a read section. */
gb_err gb_catalog_list(const gb_engine *e, gb_slice service, gb_instance_visitor *visit,
                       void *user);
/* Lists the instances of one member. It walks the others, but neither sorts nor decodes them. */
gb_err gb_catalog_list_on(const gb_engine *e, gb_slice member, gb_instance_visitor *visit,
                          void *user);
gb_err gb_catalog_pick(const gb_engine *e, gb_slice service, uint64_t random,
                       gb_instance_visitor *visit, void *user);
uint64_t gb_catalog_revision(const gb_engine *e, gb_slice service);
gb_err gb_catalog_pick_with(const gb_engine *e, gb_time_us now, gb_slice service,
                            const gb_pick_options *options, bool allows_timed_out, uint64_t random,
                            gb_instance_visitor *visit, void *user);

/* The instance is lent for the call. Its offer ended `lost_ms` ago. */
typedef void gb_lost_visitor(void *user, const gb_instance *instance, uint32_t lost_ms);
/* Visits the instances that a pick can fall back to, in no order. An empty `service` means all. Any
 * thread, inside a read section. */
void gb_catalog_visit_lost(const gb_engine *e, gb_time_us now, gb_slice service,
                           gb_lost_visitor *visit, void *user);

typedef struct gb_changed_instance {
    gb_slice member;
    gb_slice id;
    const gb_instance *listed; /* as gb_catalog_list shows it, or NULL */
    const gb_instance *lost;   /* as gb_catalog_visit_lost shows it, or NULL */
    uint32_t lost_ms;
} gb_changed_instance;

/* The instance is lent for the call. */
typedef void gb_changed_visitor(void *user, const gb_changed_instance *changed);
/* Visits the instances of one service that have changed after `since`, a revision of that service
 * or of the catalog. The order is by member and id. Returns the next `since`. If that is 0, none
 * was visited, and the caller must list the service. Any thread, inside a read section. */
uint64_t gb_catalog_visit_changed(const gb_engine *e, gb_time_us now, gb_slice service,
                                  uint64_t since, gb_changed_visitor *visit, void *user);

/* An empty `id` means the whole member. */
typedef void gb_gone_visitor(void *user, gb_slice member, gb_slice id);
/* Visits the members that have left for good, and the latest withdrawals of the others. It is for a
 * client that remembers more than this process does. */
void gb_catalog_visit_gone(const gb_engine *e, gb_gone_visitor *visit, void *user);
/* The microseconds since a member died or left. 0 if it is live or unknown. */
uint64_t gb_catalog_time_since_departure(const gb_engine *e, gb_time_us now, gb_slice member);

/* Checks an instance as gb_node_announce does. */
gb_err gb_instance_validate(const gb_instance *instance, gb_err_info *info);
/* Visits the instances that the tags of a live member describe, without its name and address. */
void gb_service_tags_visit(const gb_tag *tags, size_t count, gb_instance_visitor *visit,
                           void *user);
/* If a tag seems meant to describe an instance but does not, a static text that says why. */
const char *gb_service_tag_mistake(gb_tag tag);

#endif
