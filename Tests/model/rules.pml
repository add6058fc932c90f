/* SPDX-License-Identifier: Apache-2.0 */
/* rules.pml: the rules of shared values. Each WITHOUT_ flag removes one rule or condition. */
#include "state.pml"

hidden int candidates, covered, blocked, named;

/* ---- R7, stamp: a new write is above the entry and the floor of its key. No clock is trusted, so it may have any such rank ---- */

#if defined(WITHOUT_STAMP_ABOVE_ENTRY)
#define NEXT_RANKS(n, key) (~nodes[n].floors)
#elif defined(WITHOUT_STAMP_ABOVE_FLOOR)
#define NEXT_RANKS(n, key) (~UP_TO(ENTRY(n, key)))
#else
#define NEXT_RANKS(n, key) (~UP_TO(ENTRY(n, key)) & ~nodes[n].floors)
#endif

/* ---- R1, merge: an obsolete write is refused; otherwise the greater rank wins, and the loser is obsolete ---- */

/* An id alone excludes no write: the floor of its key must have reached its stamp. With COMMON_FLOOR, every floor has. */
#ifdef COMMON_FLOOR
#define EXCLUDED(n) nodes[n].obsolete
#else
#define EXCLUDED(n) (nodes[n].obsolete & (nodes[n].floors | ~ALL_WRITES))
#define READS_FLOORS
#endif

#ifdef WITHOUT_REFUSAL
#define REFUSED(n) (nodes[n].obsolete & ~ALL_WRITES)
#else
#define REFUSED(n) EXCLUDED(n)
#endif

/* A writer notes its own write that has lost, for its next report. */
inline note_own_loser(n, record)
{
#ifdef LOSER_REPORTS
    nodes[n].lost = nodes[n].lost | loser & nodes[n].wrote;
#ifndef WITHOUT_L_FOR_LOSER
    nodes[n].lost_to = nodes[n].lost_to | (loser & nodes[n].wrote -> IDS(ENTRY(n, KEY_OF(record))) : 0);
#endif
#endif
    skip
}

inline merge_write(n, record)
{
    entry = ENTRY(n, KEY_OF(record));
    if
    :: record & REFUSED(n)
    :: else ->
        if
        :: record > entry -> put(n, record); loser = entry
        :: else -> loser = record
        fi;
        /* A value that meets the tombstone of its own expiry has not lost against another write. */
#ifdef WITHOUT_EXPIRY_EXCEPTION
        loser = IDS(loser);
#else
        loser = IDS(loser) & ~IDS(nodes[n].table);
#endif
        note_beaten(n, loser);
        note_own_loser(n, record);
#ifndef WITHOUT_LOSERS
        nodes[n].obsolete = nodes[n].obsolete | loser
#endif
    fi
}

/* A report takes the place of its earlier editions, whether or not it can be adopted. */
inline merge_summary(n, index)
{
    if
    :: BIT(index) & REFUSED(n)
    :: else ->
        nodes[n].table = nodes[n].table & ~SUMMARY(index).follows | BIT(index);
        nodes[n].floors = nodes[n].floors | SUMMARY(index).floors;
        nodes[n].obsolete = nodes[n].obsolete | SUMMARY(index).follows
    fi
}

/* ---- R2, report: a writer names the writes that it has replaced, and their present replacements ---- */

/* Each edition of a report has a new id. With one id for all, a full summary would also replace editions that its writer never saw. */
inline name_later_editions()
{
#ifdef WITHOUT_EDITION_IDS
    for (i : FIRST_NOTE .. FIRST_FULL - 1) {
        for (j : FIRST_FULL .. RECORDS - 1) {
            found = (SUMMARY(j).obsolete & SUMMARY(i).follows -> BIT(i) : 0);
            SUMMARY(j).obsolete = SUMMARY(j).obsolete | found;
            for (k : 0 .. NODES - 1) {
                nodes[k].obsolete = nodes[k].obsolete | (nodes[k].adopted & BIT(j) -> found : 0)
            }
        }
    }
#endif
    skip
}

/* The report is the note of the write `index`. */
inline report(n, index, replaced_entry, replacement)
{
#ifndef WITHOUT_REPORT
    for (i : FIRST_NOTE .. FIRST_FULL - 1) {
        if
        :: BIT(i) == nodes[n].own_report ->
            SUMMARY(NOTE_OF(index)).obsolete = SUMMARY(i).obsolete | BIT(i);
#ifndef WITHOUT_EARLIER_L
            SUMMARY(NOTE_OF(index)).relies_on = SUMMARY(i).relies_on & ~IDS(replaced_entry);
#endif
            SUMMARY(NOTE_OF(index)).follows = SUMMARY(i).follows | BIT(i)
        :: else
        fi
    }
    i = NOTE_OF(index);
    SUMMARY(i).obsolete = SUMMARY(i).obsolete | IDS(replaced_entry);
#ifndef WITHOUT_L_IN_REPORT
    SUMMARY(i).relies_on = SUMMARY(i).relies_on | IDS(replacement);
#endif
#ifdef LOSER_REPORTS
    SUMMARY(i).obsolete = SUMMARY(i).obsolete | nodes[n].lost;
    SUMMARY(i).relies_on = SUMMARY(i).relies_on | nodes[n].lost_to;
    nodes[n].lost = 0;
    nodes[n].lost_to = 0;
#endif
    made = made | BIT(i);
    merge_summary(n, i);
    nodes[n].own_report = BIT(i);
    name_later_editions();
#endif
    skip
}

/* ---- R3, adopt: a summary counts only where the writes that it relies on are covered ---- */

#ifdef WITHOUT_OBSOLETE_AS_COVER
#define COVERED(n) IDS(nodes[n].table)
#else
#define COVERED(n) (IDS(nodes[n].table) | nodes[n].obsolete)
#endif

inline collect_named(set)
{
    named = 0;
    for (i : FIRST_NOTE .. RECORDS - 1) {
        named = named | ((set) & BIT(i) -> SUMMARY(i).obsolete : 0)
    }
}

inline collect_blocked()
{
    blocked = 0;
    for (i : FIRST_NOTE .. RECORDS - 1) {
        blocked = blocked | (SUMMARY(i).relies_on & ~covered -> candidates & BIT(i) : 0)
    }
#ifdef WITHOUT_COVER
    blocked = 0
#endif
}

inline adopt_candidates(n)
{
    collect_named(candidates);
    nodes[n].obsolete = nodes[n].obsolete | named;
    nodes[n].adopted = nodes[n].adopted | candidates
}

inline adopt(n)
{
    candidates = nodes[n].table & ~ALL_WRITES & ~nodes[n].adopted;
    do
    :: candidates == 0 -> break
    :: else ->
#ifdef WITHOUT_FIXPOINT
        /* One summary after the other. */
        covered = COVERED(n);
        collect_blocked();
        if
        :: blocked == candidates -> break
        :: else
        fi;
        candidates = candidates & ~blocked;
        adopt_candidates(n);
        candidates = blocked
#else
        /* The greatest set of summaries that cover each other. */
        collect_named(candidates);
        covered = COVERED(n) | named;
        collect_blocked();
        if
        :: blocked == 0 ->
            adopt_candidates(n);
            break
        :: else ->
            candidates = candidates & ~blocked;
#ifdef WITHOUT_REPEATED_TEST
            adopt_candidates(n);
            break
#endif
        fi
#endif
    od;
    note_beaten(n, nodes[n].obsolete)
}

/* ---- R4, drop: an obsolete entry leaves the table ---- */

inline drop(n)
{
#ifdef WITHOUT_DROP
    nodes[n].table = nodes[n].table & ~(EXCLUDED(n) & ~VALUES);
#else
    nodes[n].table = nodes[n].table & ~EXCLUDED(n);
#endif
    nodes[n].adopted = nodes[n].adopted & nodes[n].table;
    nodes[n].own_report = nodes[n].own_report & nodes[n].table
}

/* ---- R5, purge: at any time, a node makes its oldest tombstones obsolete ---- */

/* It replaces the summaries that the node has adopted. */
inline publish_full_summary(n)
{
    SUMMARY(NEXT_FULL).obsolete = nodes[n].obsolete | nodes[n].adopted;
#ifndef WITHOUT_FLOORS_IN_SUMMARY
    SUMMARY(NEXT_FULL).floors = nodes[n].floors;
#endif
#ifndef WITHOUT_L_IN_FULL_SUMMARY
    SUMMARY(NEXT_FULL).relies_on = IDS(nodes[n].table) & ~nodes[n].obsolete;
#endif
    name_later_editions();
    publish(n, NEXT_FULL);
    TELL(n, "publishes", BIT(NEXT_FULL));
    full_count++
}

#define PURGEABLE(n) (HAS_ROOM_FOR_SUMMARY -> nodes[n].table & TOMBSTONES & ~nodes[n].obsolete : 0)

inline purge(n, latest)
{
    found = nodes[n].table & TOMBSTONES & UP_TO(latest);
#ifdef WITHOUT_ONLY_SEEN_IDS
    nodes[n].obsolete = nodes[n].obsolete | IDS(made & UP_TO(latest) & ~nodes[n].table);
#endif
    note_beaten(n, found);
    nodes[n].floors = nodes[n].floors | UP_TO(found & KEY(0)) & KEY(0) | UP_TO(found & KEY(1)) & KEY(1);
#ifdef WITHOUT_PURGED_IDS
    nodes[n].table = nodes[n].table & ~found;
#else
    nodes[n].obsolete = nodes[n].obsolete | IDS(found);
#endif
    publish_full_summary(n)
}

/* ---- R6, share: a node publishes the obsolete ids that no adopted summary names ---- */

inline find_duties(n)
{
    collect_named(nodes[n].adopted);
#ifndef WITHOUT_SHARE
    duties[n] = nodes[n].obsolete & ALL_WRITES & ~named
#endif
}

inline share(n)
{
    publish_full_summary(n)
}

/* ---- What the environment calls ---- */

#define MAY_DO_DUTY(n) HAS_ROOM_FOR_SUMMARY

inline do_duty(n)
{
    share(n)
}

inline after_write(n, index, replaced_entry)
{
    report(n, index, replaced_entry, BIT(index))
}

/* A report without a write needs a record. It takes the unused note of a write that has replaced nothing. */
#define HAS_SPARE_NOTE(index) ((IDS(made) & BIT(index)) && !(made & BIT(NOTE_OF(index))))

#ifdef LOSER_REPORTS
inline report_losers(n)
{
    entry = -1;
    for (k : 0 .. WRITES - 1) {
        entry = (HAS_SPARE_NOTE(2 * k) -> 2 * k : entry)
    }
    if
    :: entry >= 0 -> TELL(n, "reports its lost", nodes[n].lost); report(n, entry, 0, 0)
    :: else
    fi;
    skip
}
#endif

inline merge(n, index)
{
    if
    :: BIT(index) & ALL_WRITES -> merge_write(n, BIT(index))
    :: else -> merge_summary(n, index)
    fi
}

inline react(n)
{
    adopt(n);
    drop(n);
    find_duties(n)
}

/* A record is worth sending unless the node has it, refuses it, or has seen it lose. */
inline find_wanted(n)
{
    found = UP_TO_ENTRIES(n);
#ifdef WITHOUT_LOSERS
    found = found & (nodes[n].beaten | IDS(nodes[n].table));
#else
    found = found & (nodes[n].obsolete | IDS(nodes[n].table));
#endif
    wanted[n] = ~(nodes[n].table | REFUSED(n) | found)
}

#include "environment.pml"
