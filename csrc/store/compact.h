/* SPDX-License-Identifier: Apache-2.0 */
/* compact.h: shrinks the journal in place, for a disk that has no room for a second copy.
 *
 * Obsolete entries form a gap, which moves to the end of the file and is cut off there. Each step
 * copies the bytes behind the gap into it, syncs them, and then writes and syncs the gap's new
 * place in the file's header (journal.h). Only bytes in the recorded gap are overwritten, and the
 * header lies in one sector, so the journal is valid after a crash at any point. The result has the
 * ordinary format. Every function blocks, and returns 0 or -errno. */
#ifndef GB_TRANSPORT_STORE_COMPACT_H
#define GB_TRANSPORT_STORE_COMPACT_H

#include "store/inventory.h"

/* Returns access to the file `*fd`, which is open for reading and writing without O_APPEND. */
gb_journal_file gb_journal_file_of(gb_journal_kind kind, int *fd, uint64_t size);

/* Makes a journal loadable whose compaction was interrupted. It changes no other file. */
int gb_compact_recover(const gb_allocator *allocator, const gb_journal_file *file);

/* Removes replaced entries, and the keys that are not among `values`, which are all values of the
 * node. It leaves entries whose removal costs too much. If an earlier call was interrupted, it
 * continues that one. It sets `*has_gap` while the file may have a gap: until a later call clears
 * it, nothing may be appended. */
int gb_compact(const gb_allocator *allocator, gb_journal_file *file, const gb_journal_delta *values,
               size_t value_count, bool *has_gap);
/* The same, but it removes only replaced entries, so the file loads as it did before. */
int gb_compact_replaced(const gb_allocator *allocator, gb_journal_file *file, bool *has_gap);

#endif
