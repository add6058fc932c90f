/* SPDX-License-Identifier: Apache-2.0 */
/* reissue.h: keeps write ids unique, although a process can go back in time (session/continuity.h).
 *
 * A summary names writes by id alone, so an id that two writes have could remove the wrong one.
 * A write is *reissued* by publishing it again under a new id. That happens in three cases:
 *
 *   - A peer has shown that the node has gone back in time. It reissues its unconfirmed writes
 *     before they leave, and forgets what it has concluded from their ids.
 *   - A write of the abandoned timeline would beat a later one of this node, because the clock has
 *     gone back too. The later one gets a greater stamp.
 *   - A review finds an entry whose id belongs to another write as well. Any node reissues it.
 */
#ifndef GB_ENGINE_SHARED_REISSUE_H
#define GB_ENGINE_SHARED_REISSUE_H

#include "engine/shared/id_set.h"
#include "engine/shared/table.h"

typedef struct gb_reissue {
    gb_buf unconfirmed; /* own ids in the order of their use; not normalized */
    gb_write_id asked;  /* the last of them when the open PING was sent; number 0: none */
    bool needs_process; /* the next write gets a new process id */

    uint64_t least_stamp;    /* no unconfirmed value or deletion has a lower one */
    uint64_t removed_until;  /* the greatest stamp of a write that has left the table unreplaced */
    uint64_t forked_process; /* of an own id on a write that this process has not made; 0: none */
    size_t doubted_count;    /* in TIMELINE_REISSUING: the ranges of `unconfirmed` to replace */

    uint64_t rival_stamp; /* of the write that gb_reissue_overtakes has last kept out; 0: none */

    bool is_copying;    /* the node is publishing the entries with repeated ids */
    uint64_t outranked; /* the greatest process of those entries; 0: there are none */

    gb_time_us marker_due_at; /* GB_NO_TIME: there is no write after the marker */
    uint64_t marker_version;  /* 0: there is none */
    gb_time_us marked_at;
} gb_reissue;

void gb_reissue_init(gb_reissue *reissue, const gb_allocator *allocator);
void gb_reissue_deinit(gb_reissue *reissue);

/* Call before and after publishing an own write. Errors of the first: GB_ENOMEM. */
gb_err gb_reissue_reserve(gb_engine *e);
void gb_reissue_note_write(gb_engine *e, const gb_write *write);

/* Call before an entry is removed. */
void gb_reissue_note_removal(gb_engine *e, const gb_shared_entry *entry);
/* Looks for evidence of a revert in a valid write from another member's lane, before it is merged.
 * `entry` is that of its key, or NULL. */
void gb_reissue_examine(gb_engine *e, const gb_shared_entry *entry, const gb_record *record);

/* The functions from here to gb_reissue_unconfirmed also work while the node has no table. */

/* Later writes get a process id that depends on the moment of the first. */
void gb_reissue_change_process(gb_engine *e);

/* Publishes the marker if it is due, and returns when it will be. The marker is a random record
 * that follows own writes within a second. A peer drops the copies of a dead member, but keeps its
 * marker, so two timelines still differ there. */
gb_time_us gb_reissue_mark(gb_engine *e);
/* Whether a write or the marker awaits its confirmation. */
bool gb_reissue_is_unconfirmed(const gb_engine *e);
/* A PING is sent, and is answered. */
void gb_reissue_ask(gb_engine *e);
void gb_reissue_confirm(gb_engine *e);

/* Whether gb_reissue_examine has found that another timeline shares the unconfirmed ids. */
bool gb_reissue_has_evidence(const gb_engine *e);
/* Call after gb_timeline_on_generation. */
void gb_reissue_follow_generation(gb_engine *e);
/* In TIMELINE_REISSUING: gives the unconfirmed writes new ids. Errors (call it again): GB_ENOMEM.
 */
gb_err gb_reissue_unconfirmed(gb_engine *e);

/* Whether `record`, which would beat the entry, is from an abandoned timeline of this process and
 * the entry is a later write. The entry then stays, and the next rescan finds the record again.
 * If nothing shows which of the two is later, the entry loses, and is reported as dropped. */
bool gb_reissue_overtakes(gb_engine *e, gb_shared_entry *entry, const gb_record *record,
                          const gb_write *write);
/* In a rescan, right after that: gives the entry a stamp above the record's. Errors: GB_ENOMEM. */
gb_err gb_reissue_above_rival(gb_engine *e, const gb_record *rival);
/* Gives each later write a stamp above its key's floor, which the abandoned timeline may have
 * raised. A member that still has the purged deletion would beat it. Errors: GB_ENOMEM. */
gb_err gb_reissue_above_floors(gb_engine *e);
/* Marks an entry whose id another write has too. */
void gb_reissue_note_repeated(gb_engine *e, gb_shared_entry *entry);
/* Reissues the marked entries. Errors (call it again): GB_ENOMEM. */
gb_err gb_reissue_marked(gb_engine *e);

#endif
