/* SPDX-License-Identifier: Apache-2.0 */
/* storage.h: what a driver needs to store shared values as they change, and to report on them. */
#ifndef GB_ENGINE_SHARED_STORAGE_H
#define GB_ENGINE_SHARED_STORAGE_H

#include <goferbroke/shared.h>

#include "state/record.h"

/* `record` is lent for the call, and is what gb_engine_save_shared would visit. It is never a
 * tombstone of a lane. Must not call the engine. */
typedef void gb_shared_observer(void *user, const gb_record *record);

/* Reports each new winner from now on. Entries that a purge removes are not reported: restoring the
 * record of the purge removes them again. */
void gb_shared_observe(gb_engine *e, gb_shared_observer *observer, void *user);
/* Visits every record that must be stored, until `visit` returns false. On the engine's thread. */
void gb_shared_visit_records(const gb_engine *e, bool (*visit)(void *user, gb_record *record),
                             void *user);

typedef struct gb_shared_doubts {
    /* Values that a purge names, and that stay because their replacements may be missing. */
    uint32_t outdated_count;
    /* Since the last call, a member's copy has outlasted a stored expiry by at least this much. */
    uint64_t clock_error_us;
} gb_shared_doubts;
gb_shared_doubts gb_shared_take_doubts(gb_engine *e);

#endif
