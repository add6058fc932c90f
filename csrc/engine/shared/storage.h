/* SPDX-License-Identifier: Apache-2.0 */
/* storage.h: what a driver needs to store shared values as they change, and to report on them. */
#ifndef GB_ENGINE_SHARED_STORAGE_H
#define GB_ENGINE_SHARED_STORAGE_H

#include <goferbroke/shared.h>

#include "state/record.h"

/* `record` is lent for the call, and is what gb_engine_save_shared would visit. It is never a
 * tombstone of a lane. Must not call the engine. */
typedef void gb_shared_observer(void *user, const gb_record *record);

/* Reports each new winner from now on. Deletions that a purge removes are not reported: restoring
 * its summary removes them again. */
void gb_shared_observe(gb_engine *e, gb_shared_observer *observer, void *user);
/* Visits every record that must be stored, until `visit` returns false. On the engine's thread. */
void gb_shared_visit_records(const gb_engine *e, bool (*visit)(void *user, gb_record *record),
                             void *user);
/* The size of the groups, keys and values of those records, plus `overhead` for each. */
uint64_t gb_shared_stored_size(const gb_engine *e, uint64_t overhead);

/* Values that the node is about to remove although it holds no later write or deletion of their
 * keys. The array is lent for the call; a record may be referenced. Must not call the engine. */
typedef void gb_shared_drop_observer(void *user, gb_record *const *records, size_t count);
/* Afterwards the gb_shared_observer gets a tombstone for each value, so that a restart does not
 * report it again. */
void gb_shared_observe_drops(gb_engine *e, gb_shared_drop_observer *observer, void *user);

/* Call after the last gb_engine_restore_shared, before anything reads. It applies the stored
 * summaries, and can drop values. Otherwise gb_engine_join does that. Errors: GB_ENOMEM. */
gb_err gb_shared_end_restore(gb_engine *e);

typedef struct gb_shared_doubts {
    /* Values that a full summary names, and that stay because it needs a write that has not
     * arrived. 0 unless a member is suspect or dead. */
    uint32_t outdated_count;
    /* Since the last call, so many restored values of release 0.3 were unknown to a member that has
     * purged later deletions. They may have been deleted. */
    uint32_t revived_count;
    /* Since the last call, a member's copy has outlasted a stored expiry by at least this much. */
    uint64_t clock_error_us;
    /* How far the floor of all keys is ahead of this node's clock; 0: at most five minutes. */
    uint64_t floor_lead_us;
} gb_shared_doubts;
gb_shared_doubts gb_shared_take_doubts(gb_engine *e);

/* The node refuses new keys while either count is at `limit`, which no setting changes. */
typedef struct gb_shared_room {
    uint32_t entry_count; /* values, and deletions that are not purged yet */
    /* Keys in this node's lane, including those that it withdrew within Cluster.TombstoneGrace. */
    uint32_t published_count;
    uint32_t limit;
} gb_shared_room;
gb_shared_room gb_shared_read_room(const gb_engine *e);

#endif
