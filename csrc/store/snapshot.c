/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot.c: see snapshot.h.
 *
 * A snapshot is taken on the loop, so it sees one state: a purged key is absent only if the purge
 * is there. That only takes references, and another thread does the rest. */
#include "store/snapshot.h"

#include "engine/driver.h"
#include "engine/shared/storage.h"
#include "platform/alloc.h"
#include "platform/hints.h"
#include "state/map.h"
#include "state/own_size.h"
#include "store/job.h"

#define SNAPSHOT_PREFETCH_DISTANCE 8
#define SNAPSHOT_CACHE_LINE_SIZE 64
#define SNAPSHOT_PREFETCH_SIZE 512

typedef struct snapshot {
    gb_journal_snapshot *out;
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
    gb_journal_snapshot *out = s->out;
    if (out->count == out->capacity) {
        size_t capacity = 2 * out->capacity + 64;
        gb_journal_delta *deltas =
            gb_realloc_array(out->allocator, out->deltas, capacity, sizeof *deltas);
        if (deltas == NULL) {
            s->err = GB_ENOMEM;
            return false;
        }
        out->deltas = deltas;
        out->capacity = capacity;
    }
    out->deltas[out->count++] =
        (gb_journal_delta){gb_record_ref(record), gb_store_expiry_ms(record)};
    out->size += gb_journal_entry_size(record);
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
    /* A new generation has had no memory to take over all values, so its lane lacks some. */
    if (self != NULL && gb_map_is_held(self, GB_LANE_USER)) {
        s->err = GB_ENOMEM;
        return;
    }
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

gb_err gb_store_snapshot(const gb_store *store, gb_journal_kind kind, gb_journal_snapshot *out)
{
    *out = (gb_journal_snapshot){.allocator = store->allocator, .kind = kind};
    snapshot s = {.out = out};
    if (kind == GB_JOURNAL_SHARED) {
        gb_shared_visit_records(store->engine, snapshot_add, &s);
    } else {
        snapshot_own(store, &s);
    }
    return s.err;
}

uint64_t gb_store_live_size(const gb_store *store, gb_journal_kind kind)
{
    /* With too low a size, each rewrite would make the next one due. */
    _Static_assert(offsetof(gb_record, bytes) >= GB_JOURNAL_ENTRY_FIXED_SIZE,
                   "an own value counts at least as much as its entry takes");
    return kind == GB_JOURNAL_SHARED
               ? gb_shared_stored_size(store->engine, GB_JOURNAL_ENTRY_FIXED_SIZE)
               : gb_map_own_size(gb_engine_map(store->engine));
}

/* The records are scattered in memory, so cache misses would take most of a walk's time. */
static void snapshot_prefetch(const gb_journal_snapshot *s, size_t position, size_t size)
{
    if (position + SNAPSHOT_PREFETCH_DISTANCE >= s->count) {
        return;
    }
    uintptr_t record = (uintptr_t)s->deltas[position + SNAPSHOT_PREFETCH_DISTANCE].record;
    for (size_t at = 0; at < size; at += SNAPSHOT_CACHE_LINE_SIZE) {
        GB_PREFETCH((const void *)(record + at));
    }
}

void gb_journal_snapshot_deinit(gb_journal_snapshot *s)
{
    for (size_t i = 0; i < s->count; i++) {
        snapshot_prefetch(s, i, sizeof(gb_record));
        gb_record_release(s->allocator, s->deltas[i].record);
    }
    if (s->deltas != NULL) {
        gb_free(s->allocator, s->deltas);
    }
    *s = (gb_journal_snapshot){0};
}

bool gb_journal_snapshot_encode(gb_journal_snapshot *s, gb_buf *chunk)
{
    gb_buf_truncate(chunk, 0);
    if (s->encoded_size == gb_journal_snapshot_file_size(s)) {
        return false;
    }
    uint64_t seal_at = GB_JOURNAL_EMPTY_SIZE + s->size;
    if (s->encoded_size == 0) {
        uint8_t length[GB_JOURNAL_ENTRY_FIXED_SIZE];
        gb_journal_encode_length(length, seal_at);
        gb_journal_append_header(chunk, s->kind);
        gb_buf_append(chunk, length, sizeof length);
    }
    while (s->encoded_count < s->count && chunk->len < GB_CHUNK_SIZE) {
        snapshot_prefetch(s, s->encoded_count, SNAPSHOT_PREFETCH_SIZE);
        const gb_journal_delta *delta = &s->deltas[s->encoded_count++];
        gb_journal_append_set(chunk, delta->record, delta->expires_ms);
    }
    if (s->encoded_count == s->count) {
        GB_ASSERT(chunk->err != GB_OK || s->encoded_size + chunk->len == seal_at);
        gb_journal_append_seal(chunk, seal_at);
    }
    s->encoded_size += chunk->len;
    return chunk->err == GB_OK;
}
