/* SPDX-License-Identifier: Apache-2.0 */
/* state.h: the state of the service catalog, which exists once the engine has seen a service.
 *
 * own.c, drains.c and mirror.c publish this node's instances as records and tags. sources.c reads
 * those of every member, this node too, and keeps the index (index.c) that other threads read. */
#ifndef GB_ENGINE_CATALOG_STATE_H
#define GB_ENGINE_CATALOG_STATE_H

#include "engine/catalog/instance_form.h"
#include "engine/core/catalog_marks.h"
#include "platform/hash_map.h"
#include "platform/heap.h"

/* Facts in the membership lane, where they arrive in order with the tags and the leave. */
#define GB_CATALOG_GROUP "catalog"
#define GB_CATALOG_SUMMARIES "summaries" /* the services whose tags readers must ignore */
#define GB_CATALOG_RESTART "restart"     /* the grace in milliseconds */
#define GB_CATALOG_COUNT "count"         /* the instances that the process had at its first link */

#define GB_CHANGE_LOG_LENGTH 1024

/* A service whose tag the catalog has written. */
typedef struct gb_mirror {
    gb_service_name name;
    enum { GB_MIRROR_SIMPLE, GB_MIRROR_SUMMARY, GB_MIRROR_DRAINED_TAG } kind;
    uint16_t port;
    uint8_t health;
    bool is_outdated;
} gb_mirror;

typedef struct gb_catalog {
    gb_catalog_marks marks;
    /* index.c */
    gb_table services;
    _Atomic uint64_t revision;
    gb_list changed; /* services that await their event */
    /* change_log.c */
    _Atomic(struct gb_change_log_entry *)
        change_log[GB_CHANGE_LOG_LENGTH]; /* a ring, by revision */
    /* lost.c */
    gb_table lost;     /* by member and id */
    gb_list lost_list; /* in the order of their arrival */
    gb_time_us lost_sweep_at;
    /* sources.c */
    struct gb_catalog_source **sources; /* by slot */
    uint32_t source_count;
    gb_time_us sources_at;
    bool spans_hosts;      /* a member has had an address that is not loopback */
    gb_hash_map inherited; /* the sources from a snapshot whose members are not known yet */
    gb_list inherited_list;
    /* own.c */
    gb_list own;
    gb_hash_map own_by_id;
    gb_hash_map own_services;
    gb_list taggable; /* the own services with a candidate */
    gb_heap own_due;  /* all own instances, by when they must be judged again */
    bool is_leaving;
    /* drains.c */
    gb_list drains;
    gb_hash_map drains_by_name[GB_DRAIN_INSTANCE + 1]; /* for each scope */
    gb_list loose_exceptions; /* at least those of instances that are not announced */
    uint32_t drain_count;
    uint32_t drained_service_count;
    /* mirror.c */
    gb_mirror mirrors[GB_TAGS_MAX];
    uint32_t mirror_count;
    bool have_tags_changed; /* or the drains that apply to them */
    bool may_lack_mirror;
    bool is_short_of_tags;
} gb_catalog;

static inline gb_catalog *gb_catalog_of(const gb_engine *e)
{
    return atomic_load_explicit(&e->catalog.state, memory_order_acquire);
}

/* May be NULL or a tombstone. */
static inline const gb_record *gb_catalog_fact(const gb_participant *p, const char *key)
{
    return gb_map_get(p, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_CATALOG_GROUP),
                      gb_slice_from_str(key));
}

static inline uint32_t gb_catalog_hash(const gb_engine *e, gb_slice name)
{
    return gb_map_key_hash(e->map, gb_slice_from_str(""), name);
}

#endif
