/* SPDX-License-Identifier: Apache-2.0 */
/* marks.h: the evidence that writes were replaced.
 *
 * A mark is an entry of the table with one bit for each of 1,024 consecutive ids of a process. A
 * node sets a bit when it sees that write lose against another. Marks merge by union, so each is
 * true by itself, whatever else a node or a directory lacks. A mark without a value, as release 0.3
 * writes them, names only its own id. */
#ifndef GB_ENGINE_SHARED_MARKS_H
#define GB_ENGINE_SHARED_MARKS_H

#include "engine/shared/id_set.h"
#include "engine/shared/table.h"

bool gb_mark_is_valid(const gb_write *mark);
/* Visits the ids of a valid mark. Begin with `*position` 0. */
bool gb_mark_next(const gb_write *mark, uint32_t *position, gb_write_id *id);

/* The entry of the mark that has this process in its key; NULL: there is none. */
gb_shared_entry *gb_marks_find(const gb_engine *e, uint64_t process);
/* The entry of the mark that says that this write was replaced; NULL: none does. */
gb_shared_entry *gb_marks_naming(const gb_engine *e, gb_write_id id);

/* Errors of these three: GB_ENOMEM, GB_EKEYS. */
gb_err gb_marks_add(gb_engine *e, const gb_write *loser, const gb_write *winner);
/* Makes a mark without a value the winner of its key. */
gb_err gb_marks_put_single(gb_engine *e, gb_write_id id);
/* Merges a valid mark into `entry`, which has its key. */
gb_err gb_marks_merge(gb_engine *e, const gb_write *mark, gb_shared_entry *entry);

#endif
