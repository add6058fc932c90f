/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot.c: collects the records from which a journal is rewritten.
 *
 * It runs on the loop, so it sees one state: a purged key is absent only if the purge is there. It
 * only takes references, and the worker does the rest. */
#include "store/job.h"

#include "engine/driver.h"
#include "engine/shared/storage.h"
#include "platform/alloc.h"
#include "state/map.h"

typedef struct snapshot {
    const gb_allocator *allocator;
    store_job *job;
    gb_err err;
} snapshot;

uint64_t gb_store_expiry_ms(const gb_record *record)
{
    if (gb_record_ttl_ms(record) == 0) {
        return 0;
    }
    gb_time_us now = gb_now();
    gb_time_us at = gb_record_expires_us(record);
    /* What has expired must stay so, also if the wall clock is set back. */
    return at > now ? wall_ms() + (at - now) / 1000 + 1 : 1;
}

static bool snapshot_add(void *user, gb_record *record)
{
    snapshot *s = user;
    store_job *job = s->job;
    if (job->delta_count == job->delta_capacity) {
        size_t capacity = 2 * job->delta_capacity + 64;
        gb_journal_delta *deltas =
            gb_realloc_array(s->allocator, job->deltas, capacity, sizeof *deltas);
        if (deltas == NULL) {
            s->err = GB_ENOMEM;
            return false;
        }
        job->deltas = deltas;
        job->delta_capacity = capacity;
    }
    job->deltas[job->delta_count++] =
        (gb_journal_delta){gb_record_ref(record), gb_store_expiry_ms(record)};
    job->delta_size += gb_journal_entry_size(record);
    return true;
}

static bool snapshot_wants(const gb_store *store, const gb_record *record)
{
    return !gb_record_is_tombstone(record) && !gb_transients_has(&store->transients, record);
}

/* The newest of all live user deltas of self that are not transient; those that wait for a version
 * included. */
static void snapshot_own(const gb_store *store, snapshot *s)
{
    gb_map *map = gb_engine_map(store->engine);
    const gb_participant *self = gb_map_find(map, gb_slice_make(store->name, store->name_size));
    gb_record *record = self == NULL ? NULL : gb_map_first(self, GB_LANE_USER);
    for (; record != NULL; record = record->newer) {
        bool is_outdated = gb_map_waiting_get(map, GB_LANE_USER, gb_record_group(record),
                                              gb_record_key(record)) != NULL;
        if (!is_outdated && snapshot_wants(store, record) && !snapshot_add(s, record)) {
            return;
        }
    }
    for (record = gb_map_waiting_first(map); record != NULL; record = record->newer) {
        if (gb_map_waiting_lane(record) == GB_LANE_USER && snapshot_wants(store, record) &&
            !snapshot_add(s, record)) {
            return;
        }
    }
}

gb_err gb_store_snapshot(const gb_store *store, store_journal *journal)
{
    snapshot s = {.allocator = store->allocator, .job = &journal->job};
    if (journal->kind == GB_JOURNAL_SHARED) {
        gb_shared_visit_records(store->engine, snapshot_add, &s);
    } else {
        snapshot_own(store, &s);
    }
    return s.err;
}
