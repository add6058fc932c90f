/* SPDX-License-Identifier: Apache-2.0 */
/* values.h: shared values, which are a shared table in the system lane.
 *
 *   values.c        merges deltas, and does what is due in each flush
 *   values_write.c  this node's writes, with their stamps and limits
 *   values_read.c   reads, statistics and receipts
 *   value_form.c    the bytes of a write
 *   lifetime.c      the expiry of restored values
 *   marks.c         the evidence that writes were replaced
 *   departed.c      drops the copies of departed members
 *   purge.c         forgets old deletions
 *   completeness.c  whether this node and the cluster have each other's values */
#ifndef GB_ENGINE_SHARED_VALUES_H
#define GB_ENGINE_SHARED_VALUES_H

#include "engine/core/context.h"
#include "engine/shared/completeness.h"
#include "engine/shared/departed.h"
#include "engine/shared/lifetime.h"
#include "engine/shared/purge.h"
#include "engine/shared/table.h"

/* All entries. Each must fit into a purge record, and into the lane of a lone holder. */
#define GB_SHARED_ENTRIES_MAX 750000u
/* Purge records of which none includes another; there is one for each side of a partition. */
#define GB_SHARED_PURGES_MAX 64u
/* The clock follows the stamps of others only this far ahead, so a wrong clock does not spread. */
#define GB_SHARED_CLOCK_LEAD_MAX (300 * ENGINE_S)
/* In the version of a receipt on the wire: the other bits are a stamp. */
#define GB_SHARED_RECEIPT_BIT (UINT64_C(1) << 63)

#define GB_SHARED_FLAG_GROUP "shared"

#define GB_LIMIT_KEYS "Cluster.MaxSharedKeys"
#define GB_LIMIT_SIZE "Cluster.MaxSharedSize"
#define GB_LIMIT_TOMBSTONES "Cluster.MaxSharedTombstones"
#define GB_LIMIT_KEY_SIZE "Cluster.MaxKeySize"
#define GB_LIMIT_GROUP_SIZE "Cluster.MaxKeyGroupSize"

typedef struct gb_shared_values {
    gb_shared_table table;
    bool needs_rescan; /* the table may lack entries that are in the map */
    bool is_restoring;
    gb_completeness completeness;
    gb_lifetimes lifetimes;
    gb_departed departed;

    uint64_t key_count;
    uint64_t bytes;
    uint64_t tombstone_count;
    uint64_t hidden_count;
    uint64_t mark_count;
    uint64_t lasting_mark_count; /* those that this node's latest purge could not remove */
    /* From the cluster configuration. */
    uint64_t key_limit;
    uint64_t bytes_limit;
    uint64_t tombstone_limit;
    uint64_t key_size_limit;
    uint64_t group_size_limit;

    /* The purge records in the table. The last place is for one that makes another obsolete. */
    gb_write purges[GB_SHARED_PURGES_MAX + 1];
    uint32_t purge_count;
    uint64_t purged_until;
    gb_purge_plan plan;
    bool has_refused_marked; /* a write in the map was replaced, but its key has no entry */

    uint64_t clock; /* the greatest credible stamp */
    /* Of this process, by depth; number 0: there is none yet. */
    gb_write_id last_ids[GB_PROCESS_DEPTH_MAX + 1];
    uint64_t writes;
    uint64_t refused;

    /* The member whose latest write was dated too far ahead; generation 0: none. */
    uint32_t ahead_slot;
    uint64_t ahead_generation;
    uint64_t ahead_written_us;
} gb_shared_values;

/* Any thread. NULL until the first shared value. */
static inline gb_shared_values *gb_values_of(const gb_engine *e)
{
    return atomic_load_explicit(&e->shared.values, memory_order_acquire);
}
/* Microseconds since 1970. Leaves a wrong clock room to be beaten. */
static inline uint64_t gb_values_wall_us(const gb_engine *e)
{
    return earlier(e->now + e->shared.clock_offset, GB_STAMP_MAX / 2);
}
/* The low half of gb_write_id.process. */
uint32_t gb_values_process_tag(uint64_t instance);

/* values.c */
gb_err gb_values_open(gb_engine *e);
void gb_values_close(gb_engine *e);
/* A record of a shared group has changed. Called inside the map, so it publishes nothing. */
void gb_values_note(gb_engine *e, const gb_participant *publisher, const gb_record *before,
                    const gb_record *after);
/* Whether gb_values_work has more to do at once. */
static inline bool gb_values_are_dirty(const gb_engine *e)
{
    return !e->is_leaving && (gb_values_of(e) == NULL || gb_values_of(e)->needs_rescan);
}
/* `has_lanes`: this node has caught up with the cluster's system lanes. Returns when to call it
 * again if nothing changes before. */
gb_time_us gb_values_work(gb_engine *e, bool has_lanes);
void gb_values_follow_config(gb_engine *e);
/* Each limit applies while the cluster configuration has no entry for it. */
void gb_values_set_limits(gb_engine *e, const gb_shared_limits *limits);
void gb_values_hand_over(gb_engine *e);
/* One of GB_LIMIT_…, by the cluster configuration, else `own` unless it is 0, else its default. */
uint64_t gb_values_limit(const gb_engine *e, const char *key, uint32_t own);
/* A record that is in no lane. Errors: GB_ENOMEM. */
gb_err gb_values_open_record(const gb_engine *e, const gb_delta *delta, gb_record **out);
/* As gb_shared_put, and also counts, stores and reports the change. */
gb_err gb_values_put(gb_engine *e, gb_shared_entry **entry, const gb_record *record);
/* The same for a mark or a tombstone, whose bytes every node derives by itself. */
gb_err gb_values_derive(gb_engine *e, gb_slice group, gb_slice key, const gb_write *write,
                        gb_shared_entry *entry);
/* Removes what purge records name. Without `has_all`, values stay; see completeness.h. */
void gb_values_remove_obsolete(gb_engine *e, bool has_all);

/* values_write.c. Errors: as gb_engine_set. */
gb_err gb_values_write_purge(gb_engine *e, uint64_t until, gb_slice record);
/* A flag is a key in a member's system lane. */
gb_err gb_values_set_flag(gb_engine *e, const char *group_name, const char *name, bool is_set);
bool gb_values_has_flag(const gb_participant *member, const char *group_name, const char *name);

/* values_read.c. Any thread inside a read section, with the errors of gb_engine_get_shared. The
 * record is not referenced. */
gb_err gb_values_get(const gb_engine *e, gb_time_us now, gb_slice group, gb_slice key,
                     gb_record **out);
/* These two take the group of the delta. The version for a receipt of this node's latest write of a
 * key; 0: the key has no entry. */
uint64_t gb_values_receipt_version(const gb_engine *e, gb_slice group, gb_slice key);
bool gb_values_confirm(const gb_engine *e, gb_slice caller, uint64_t instance, gb_slice group,
                       gb_slice key, uint64_t version);

#endif
