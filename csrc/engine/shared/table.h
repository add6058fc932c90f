/* SPDX-License-Identifier: Apache-2.0 */
/* table.h: a last-writer-wins table of values that outlive their writer.
 *
 * Members publish stamped values as ordinary deltas of one key group. The table keeps the winner of
 * each key, also after every delta that carried it is gone. holders.h keeps the winners published.
 */
#ifndef GB_ENGINE_SHARED_TABLE_H
#define GB_ENGINE_SHARED_TABLE_H

#include "engine/core/base.h"
#include "engine/shared/stamped.h"
#include "state/record.h"

typedef struct gb_shared_entry {
    gb_record *record; /* referenced: the first delta that carried the winner */
    gb_stamped winner; /* points into `record` */

    /* holders.c */
    gb_time_us short_since;  /* when it began to have too few holders; GB_NO_TIME: it has enough */
    uint16_t holders;        /* other live members that can hold it and publish it */
    uint16_t holders_before; /* those of them whose names sort before ours */
    bool has_copy;           /* some lane has it, if only that of a dead member */

    /* For the table's owner, to report conflicts. */
    gb_time_us fresh_until; /* this node wrote the winner recently */
    uint64_t loser_hash;    /* of the value that was last reported as lost */
} gb_shared_entry;

typedef struct gb_shared_table {
    const gb_allocator *allocator;
    gb_lane lane;
    gb_slice group;
    uint32_t count_max;
    bool (*can_hold)(const gb_peer *peer); /* whether a member's release keeps this table */

    gb_shared_entry *entries; /* sorted by key; they move when a key is added or removed */
    uint32_t count;
    uint32_t capacity;
    uint64_t stamp_seen; /* the greatest for any key */

    uint32_t candidates_before; /* holders.c: live members before us by name that can hold */
} gb_shared_table;

void gb_shared_deinit(gb_shared_table *table);
/* Whether a record of the table's lane belongs to the table. */
bool gb_shared_covers(const gb_shared_table *table, const gb_record *record);
/* NULL: the key has no winner. */
gb_shared_entry *gb_shared_find(const gb_shared_table *table, gb_slice key);
/* Makes a record the winner of its key if it beats the present one. `value` is its decoded value.
 * Errors (nothing changed): GB_EDUPLICATE (it does not win), GB_EKEYS, GB_ENOMEM. */
gb_err gb_shared_merge(gb_shared_table *table, const gb_record *record, const gb_stamped *value);
void gb_shared_remove(gb_shared_table *table, gb_shared_entry *entry);

#endif
