/* SPDX-License-Identifier: Apache-2.0 */
/* purge.c: decides when to purge deletions, and which.
 *
 * The member chooses the deletions first, and purges them only after the members have stayed the
 * same for long enough that the writes which they beat have arrived and are marked. */
#include "engine/shared/purge.h"

#include "engine/core/peer.h"
#include "engine/shared/holders.h"
#include "engine/shared/marks.h"
#include "engine/shared/values.h"
#include "platform/alloc.h"
#include "platform/planted.h"

#include <stdlib.h>

/* Each later member by name waits as long again, in case those before it do not purge. */
#define PURGE_TURNS_MAX 8u
#define PURGE_LOOK_PAUSE (100 * ENGINE_MS)
/* More marks than this, and one for every 16 entries, are moved into a purge record. */
#define MARKS_KEPT 1024u

/* An exchange begins when the hashes have differed for two heartbeats. */
uint64_t gb_purge_settle_time(const gb_engine *e)
{
    return 2 * e->settings.heartbeat_interval_us + e->settings.gossip_interval_us;
}

void gb_purge_cancel(gb_engine *e)
{
    gb_values_of(e)->plan = (gb_purge_plan){.at = GB_NO_TIME};
}

bool gb_purge_names(const gb_engine *e, gb_write_id id)
{
    const gb_shared_values *v = gb_values_of(e);
    for (uint32_t i = 0; i < v->purge_count; i++) {
        if (gb_purge_record_names(v->purges[i].value, id)) {
            return true;
        }
    }
    return false;
}

uint32_t gb_purge_depth_at(const gb_engine *e, uint64_t stamp)
{
    if (stamp > gb_values_of(e)->purged_until) {
        return 0;
    }
    uint32_t purged = GB_PROCESS_DEPTH_MAX;
    while (purged > 0 && !gb_purge_names(e, gb_depth_bound(purged, stamp))) {
        purged--;
    }
    return purged < GB_PROCESS_DEPTH_MAX ? purged + 1 : purged;
}

bool gb_purge_makes_obsolete(const gb_engine *e, const gb_write *write)
{
    /* No purged deletion can have beaten a later write, so that one waits for its replacement. */
    if (write->type != GB_WRITE_MARK) {
        return write->stamp <= gb_values_of(e)->purged_until && gb_purge_names(e, write->id);
    }
    gb_write_id id;
    for (uint32_t position = 0; gb_mark_next(write, &position, &id);) {
        if (!gb_purge_names(e, id)) {
            return false;
        }
    }
    return true;
}

static void add_bound(gb_buf *set, gb_write_id bound)
{
    gb_id_set_add_range(set, (gb_id_range){bound.process, 0, bound.number});
}

/* Adds the ids that marks and purge records name. Marked ids in `except` are left out. */
static void collect_evidence(const gb_engine *e, const gb_buf *except, gb_buf *set)
{
    gb_table_walk walk = gb_table_walk_start(&gb_values_of(e)->table.index);
    for (const gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_write write = gb_write_view(gb_shared_record(entry));
        gb_write_id id;
        for (uint32_t at = 0; write.type == GB_WRITE_MARK && gb_mark_next(&write, &at, &id);) {
            if (gb_is_depth_bound(id)) {
                add_bound(set, id);
            } else if (except == NULL || gb_id_set_find(except, id) == NULL) {
                gb_id_set_add(set, id);
            }
        }
        if (write.type == GB_WRITE_PURGE) {
            gb_purge_record_collect(write.value, set);
        }
    }
}

/* Adds the ids of the entries that the plan removes to `chosen`, and the others to `kept`. */
static void collect_entries(const gb_engine *e, gb_buf *chosen, gb_buf *kept)
{
    gb_table_walk walk = gb_table_walk_start(&gb_values_of(e)->table.index);
    for (const gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_write write = gb_write_view(gb_shared_record(entry));
        if (write.type != GB_WRITE_MARK) {
            gb_id_set_add(entry->is_marked ? chosen : kept, write.id);
        }
        uint32_t depth = gb_process_depth(write.id.process);
        if (entry->is_marked && write.type == GB_VALUE_TOMBSTONE && depth > 0) {
            add_bound(chosen, gb_depth_bound(depth, write.stamp));
        }
    }
    gb_id_set_normalize(kept);
}

void gb_purge_collect_known(const gb_engine *e, gb_buf *set)
{
    collect_evidence(e, NULL, set);
    collect_entries(e, set, set);
}

static int compare_stamps(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* The stamp up to which deletions must go so that at most `kept` stay. */
static gb_err find_until(const gb_engine *e, uint64_t kept, uint64_t *until)
{
    const gb_shared_values *v = gb_values_of(e);
    if (v->tombstone_count <= kept) {
        return GB_OK;
    }
    uint64_t *stamps = gb_alloc_array(e->allocator, v->tombstone_count, sizeof *stamps);
    if (stamps == NULL) {
        return GB_ENOMEM;
    }
    size_t count = 0;
    gb_table_walk walk = gb_table_walk_start(&v->table.index);
    for (const gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_write write = gb_write_view(gb_shared_record(entry));
        if (write.type == GB_VALUE_TOMBSTONE) {
            stamps[count++] = write.stamp;
        }
    }
    qsort(stamps, count, sizeof *stamps, compare_stamps);
    *until = stamps[count - kept - 1];
    gb_free(e->allocator, stamps);
    return GB_OK;
}

static uint64_t new_mark_count(const gb_shared_values *v)
{
    return v->mark_count - earlier(v->mark_count, v->lasting_mark_count);
}

static bool is_over_limit(const gb_shared_values *v)
{
    return v->tombstone_count + new_mark_count(v) > v->tombstone_limit;
}

static gb_err choose(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    if (is_over_limit(v) && find_until(e, v->tombstone_limit / 2, &v->plan.until) != GB_OK) {
        return GB_ENOMEM;
    }
    gb_table_walk walk = gb_table_walk_start(&v->table.index);
    for (gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_write write = gb_write_view(gb_shared_record(entry));
        entry->is_marked = write.type == GB_WRITE_PURGE ||
                           (write.type == GB_VALUE_TOMBSTONE && write.stamp <= v->plan.until);
    }
    v->plan.has_chosen = true;
    return GB_OK;
}

/* The planted bug: takes every write that this node lacks for obsolete. */
static void assume_whole(gb_buf *obsolete, gb_buf *known)
{
    for (size_t i = 1, count = gb_id_set_count(known); i < count; i++) {
        const gb_id_range *range = &gb_id_set_ranges(known)[i];
        uint32_t after = range[-1].process == range->process ? range[-1].last : 0;
        gb_id_set_add_range(obsolete, (gb_id_range){range->process, after, range->after});
    }
    gb_buf_append_slice(known, gb_buf_slice(obsolete));
    gb_id_set_normalize(known);
}

static void encode_purge(const gb_engine *e, gb_buf *record)
{
    gb_buf obsolete;
    gb_buf known;
    gb_id_set_init(&obsolete, e->allocator);
    gb_id_set_init(&known, e->allocator);
    collect_entries(e, &obsolete, &known);
    /* A marked write that is still in the table stays, because its replacement has not arrived. */
    collect_evidence(e, &known, &obsolete);
    gb_buf_append_slice(&known, gb_buf_slice(&obsolete));
    gb_id_set_normalize(&known);
    if (GB_PLANTED(GB_PLANTED_PURGE_WITHOUT_PROOF)) {
        assume_whole(&obsolete, &known);
    }
    gb_id_set_normalize(&obsolete);
    record->err = obsolete.err != GB_OK ? obsolete.err : known.err;
    if (record->err == GB_OK) {
        gb_purge_record_encode(record, &obsolete, &known, gb_values_of(e)->table.count);
    }
    gb_buf_deinit(&obsolete);
    gb_buf_deinit(&known);
}

static gb_err publish(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    gb_buf record;
    gb_buf_init(&record, e->allocator, GB_VALUE_SIZE_MAX - GB_WRITE_HEADER_SIZE_MAX);
    encode_purge(e, &record);
    uint64_t until = v->plan.until > v->purged_until ? v->plan.until : v->purged_until;
    gb_err err =
        record.err != GB_OK ? record.err : gb_values_write_purge(e, until, gb_buf_slice(&record));
    v->lasting_mark_count = err == GB_OK ? v->mark_count : v->lasting_mark_count;
    gb_buf_deinit(&record);
    return err;
}

bool gb_purge_is_pulling(const gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && pull_state(peer, GB_LANE_SYSTEM)->link != 0) {
            return true;
        }
    }
    return false;
}

/* Whether some system lane is known to be incomplete here, or a member may be cut off. */
static bool may_lack_writes(const gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer->status == GB_STATUS_SUSPECT) {
            return true;
        }
    }
    return gb_purge_is_pulling(e);
}

gb_time_us gb_purge_work(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    gb_purge_plan *plan = &v->plan;
    bool is_due = is_over_limit(v) || new_mark_count(v) > MARKS_KEPT + v->table.count / 16 ||
                  (v->has_refused_marked && !gb_completeness_misses_member(e));
    /* A directory may be old, so it alone is no reason to purge. */
    is_due = is_due && (e->join.has_met_member || v->writes > 0);
    if (plan->at != GB_NO_TIME && (!is_due || plan->candidates_hash != v->table.candidates_hash)) {
        gb_purge_cancel(e);
    }
    if (is_due && plan->at == GB_NO_TIME) {
        uint64_t turns = earlier(gb_holders_place(e, &v->table), PURGE_TURNS_MAX);
        plan->at = e->now + turns * gb_purge_settle_time(e);
        plan->candidates_hash = v->table.candidates_hash;
    }
    if (e->now < plan->at) {
        return plan->at;
    }
    if (!plan->has_chosen) {
        /* The replacement of the refused write may have arrived since. */
        v->needs_rescan = v->needs_rescan || v->has_refused_marked;
        plan->at = e->now + (choose(e) == GB_OK ? gb_purge_settle_time(e) : PURGE_LOOK_PAUSE);
    } else if (may_lack_writes(e)) {
        plan->at = e->now + PURGE_LOOK_PAUSE;
    } else if (publish(e) != GB_OK) {
        plan->at = e->now + gb_purge_settle_time(e);
    } else {
        gb_purge_cancel(e);
    }
    return plan->at;
}
