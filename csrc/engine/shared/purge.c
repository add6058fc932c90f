/* SPDX-License-Identifier: Apache-2.0 */
/* purge.c: decides when to purge deletions, and which.
 *
 * A covered write that the purging member lacks would be lost. So the member fixes the covers
 * first, and lists the writes in use only after the members have stayed the same for long enough
 * that anti-entropy has brought it everything that was on its way. */
#include "engine/shared/purge.h"

#include "engine/core/peer.h"
#include "engine/shared/holders.h"
#include "engine/shared/values.h"
#include "platform/alloc.h"

#include <stdlib.h>

/* Each later member by name waits as long again, in case those before it do not purge. */
#define PURGE_TURNS_MAX 8u
#define PURGE_LOOK_PAUSE (100 * ENGINE_MS)

/* An exchange begins when the hashes have differed for two heartbeats. */
uint64_t gb_purge_settle_time(const gb_engine *e)
{
    return 2 * e->settings.heartbeat_interval_us + e->settings.gossip_interval_us;
}

void gb_purge_cancel(gb_engine *e)
{
    gb_purge_plan *plan = &gb_values_of(e)->plan;
    gb_free(e->allocator, plan->covers);
    *plan = (gb_purge_plan){.at = GB_NO_TIME};
}

static int compare_ids(const void *a, const void *b)
{
    const gb_write_id *x = a;
    const gb_write_id *y = b;
    if (x->process != y->process) {
        return x->process < y->process ? -1 : 1;
    }
    return (x->number > y->number) - (x->number < y->number);
}

static int compare_processes(const void *a, const void *b)
{
    uint64_t x = ((const gb_write_id *)a)->process;
    uint64_t y = ((const gb_write_id *)b)->process;
    return (x > y) - (x < y);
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

/* Marks the entries that the purge removes, and fixes the covers. */
static gb_err choose(gb_engine *e)
{
    gb_shared_values *v = gb_values_of(e);
    gb_purge_plan *plan = &v->plan;
    size_t capacity = v->table.count - v->key_count;
    for (uint32_t i = 0; i < v->purge_count; i++) {
        capacity += gb_purge_record_count(v->purges[i].value);
    }
    if (find_until(e, v->tombstone_limit / 2, &plan->until) != GB_OK ||
        (plan->covers = gb_alloc_array(e->allocator, capacity, sizeof *plan->covers)) == NULL) {
        return GB_ENOMEM;
    }
    size_t count = 0;
    gb_table_walk walk = gb_table_walk_start(&v->table.index);
    for (gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_write write = gb_write_view(gb_shared_record(entry));
        entry->is_marked = !gb_write_is_value(&write) &&
                           (write.type != GB_VALUE_TOMBSTONE || write.stamp <= plan->until);
        if (entry->is_marked) {
            plan->covers[count++] = write.id;
        }
    }
    for (uint32_t i = 0; i < v->purge_count; i++) {
        for (uint32_t at = 0; at < gb_purge_record_count(v->purges[i].value); at++) {
            plan->covers[count++] = gb_purge_record_cover(v->purges[i].value, at);
        }
    }
    qsort(plan->covers, count, sizeof *plan->covers, compare_ids);
    for (size_t i = 0; i < count; i++) {
        if (i + 1 == count || plan->covers[i + 1].process != plan->covers[i].process) {
            plan->covers[plan->cover_count++] = plan->covers[i];
        }
    }
    return GB_OK;
}

static gb_err publish(gb_engine *e)
{
    const gb_shared_values *v = gb_values_of(e);
    const gb_purge_plan *plan = &v->plan;
    gb_write_id *in_use = gb_alloc_array(e->allocator, v->table.count, sizeof *in_use);
    if (in_use == NULL) {
        return GB_ENOMEM;
    }
    uint32_t count = 0;
    gb_table_walk walk = gb_table_walk_start(&v->table.index);
    for (const gb_shared_entry *entry; (entry = gb_table_walk_next(&walk)) != NULL;) {
        const gb_write write = gb_write_view(gb_shared_record(entry));
        const gb_write_id *cover = bsearch(&write.id, plan->covers, plan->cover_count,
                                           sizeof *plan->covers, compare_processes);
        if (!entry->is_marked && write.type != GB_WRITE_MARK && cover != NULL &&
            write.id.number <= cover->number) {
            in_use[count++] = write.id;
        }
    }
    qsort(in_use, count, sizeof *in_use, compare_ids);
    gb_buf record;
    gb_buf_init(&record, e->allocator, GB_VALUE_SIZE_MAX - GB_WRITE_HEADER_SIZE_MAX);
    gb_purge_record_encode(&record, plan->covers, plan->cover_count, in_use, count);
    gb_free(e->allocator, in_use);
    uint64_t until = plan->until > v->purged_until ? plan->until : v->purged_until;
    gb_err err = record.err != GB_OK
                     ? record.err
                     : gb_values_write_purge(e, until, gb_slice_make(record.base, record.len));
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
    /* A directory may be old, so it alone is no reason to purge. */
    bool is_due = v->tombstone_count + v->mark_count > v->tombstone_limit &&
                  (e->join.has_met_member || v->writes > 0);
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
    if (plan->covers == NULL) {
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
