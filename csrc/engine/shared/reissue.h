/* SPDX-License-Identifier: Apache-2.0 */
/* reissue.h: keeps write ids unique, although a process can go back in time (session/continuity.h).
 *
 * A summary names writes by id alone, so an id that two writes have could remove the wrong one.
 * A write is *reissued* by publishing it again under a new id. That happens in three cases:
 *
 *   - The node has gone back in time, or cannot tell. It reissues its unconfirmed writes before
 *     they leave, and forgets what it has concluded from their ids.
 *   - A write of the abandoned timeline would beat a later one of this node, because the clock has
 *     gone back too. The later one gets a greater stamp.
 *   - A review finds an entry whose id belongs to another write as well. Any node reissues it.
 */
#ifndef GB_ENGINE_SHARED_REISSUE_H
#define GB_ENGINE_SHARED_REISSUE_H

#include "engine/shared/id_set.h"
#include "engine/shared/replaced.h"
#include "engine/shared/table.h"

typedef struct gb_reissue {
    gb_buf unconfirmed;    /* own ids in the order of their use; not normalized */
    gb_write_id asked;     /* the last of them when the open PING was sent; number 0: none */
    gb_write_id confirmed; /* the last id that was confirmed */
    gb_replaced replaced;
    bool needs_process; /* the next write gets a new process id */

    /* While e->continuity.is_reissuing: numbers of ranges at the front of `unconfirmed`. */
    size_t doubted_count; /* whose writes get new ids */
    size_t known_count;   /* whose summaries may name those */

    gb_time_us began_at; /* of the latest gb_reissue_begin */

    uint64_t rival_stamp; /* of the write that gb_reissue_overtakes has last kept out; 0: none */

    bool is_copying;    /* the node is publishing the entries with repeated ids */
    uint64_t outranked; /* the greatest process of those entries; 0: there are none */

    bool is_marker_due;      /* there are writes after the marker */
    uint64_t marker_version; /* 0: there is none */
    gb_time_us marked_at;
} gb_reissue;

typedef enum gb_reissue_scope {
    GB_REISSUE_SENT, /* not those that the node made under a new process id, after its last link */
    GB_REISSUE_ALL,
} gb_reissue_scope;

/* A short clock for gb_shared_entry.written_s, which is never 0. */
static inline uint16_t gb_reissue_second(gb_time_us at)
{
    return (uint16_t)(at / ENGINE_S | 1);
}

/* Whether the id is in the scope of GB_REISSUE_SENT. */
static inline bool gb_reissue_is_sent_id(const gb_reissue *reissue, gb_write_id id)
{
    return id.process == reissue->confirmed.process && id.number > reissue->confirmed.number &&
           reissue->confirmed.number != 0;
}

void gb_reissue_init(gb_reissue *reissue, const gb_allocator *allocator);
void gb_reissue_deinit(gb_reissue *reissue);

/* Call before and after publishing an own write. Errors of the first: GB_ENOMEM. */
gb_err gb_reissue_reserve(gb_engine *e);
void gb_reissue_note_write(gb_engine *e, gb_write_id id);

/* The functions from here to gb_reissue_begin also work while the node has no table. */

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

/* Whether GB_REISSUE_SENT would have any writes. */
bool gb_reissue_has_sent_ids(const gb_engine *e);
/* Sets e->continuity.is_reissuing if there are unconfirmed writes. */
void gb_reissue_begin(gb_engine *e, gb_reissue_scope scope);
/* Reissues them, and clears that flag. Errors (call it again): GB_ENOMEM. */
gb_err gb_reissue_unconfirmed(gb_engine *e);

/* Whether `record`, which would beat the entry, is from an abandoned timeline of this process and
 * the entry is a later write. The entry then stays, and the next rescan finds the record again. */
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
