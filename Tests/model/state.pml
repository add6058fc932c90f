/* SPDX-License-Identifier: Apache-2.0 */
/* state.pml: the bounds, records and nodes that both sets of rules use. README.md lists the flags.
 *
 * Spin 6.5.2 silently drops a ~ from the argument of an inline. Pass such an expression in a variable. */
#include "common.pml"

#ifndef NODES
#define NODES 3
#endif
#ifndef KEYS
#define KEYS 1
#endif
#ifndef WRITES
#define WRITES 3
#endif
/* Full summaries, or purge records of release 0.4. */
#ifndef SUMMARIES
#define SUMMARIES 2
#endif
/* Crashes and orderly replacements. */
#ifndef RESTARTS
#define RESTARTS 0
#endif
#if KEYS > 2 || WRITES > 4 || 3 * WRITES + SUMMARIES > 15
#error "a set of records has 15 bits, for at most 2 keys and 4 writes"
#endif

/* ---- Records ----
 * A record is one bit, and a set of records is a short. From the lowest bit:
 *   two bits for each write   the value, and the tombstone with the same id and stamp
 *   one bit for each write    a note: the report that follows the write, or the mark of release 0.4 that names it
 *   SUMMARIES bits            full summaries
 * A higher bit is a greater rank. A new write takes any free place that the rules allow, so every skew of the clocks is tried. */
#define FIRST_NOTE (2 * WRITES)
#define FIRST_FULL (3 * WRITES)
#define RECORDS (3 * WRITES + SUMMARIES)
#define ALL_WRITES (BIT(FIRST_NOTE) - 1)
#define ALL_NOTES (BIT(FIRST_FULL) - BIT(FIRST_NOTE))
#define ALL_FULL (BIT(RECORDS) - BIT(FIRST_FULL))
#define VALUES (85 & ALL_WRITES)
#define TOMBSTONES (170 & ALL_WRITES)
#define NOTE_OF(index) (FIRST_NOTE + (index) / 2)

/* The ids of the writes in a set. An id has both bits. */
#define IDS(set) ((((set) | (set) >> 1) & VALUES) * 3)
/* The ranks up to this one record, which may be 0. */
#define UP_TO(record) (2 * (record) - ((record) != 0))

short made;       /* every record that was ever published */
short second_key; /* the ids of the writes of the second key */
#define KEY(k) (ALL_WRITES & ((k) == 0 -> ~second_key : second_key))
#define KEY_OF(record) KEY(((record) & second_key) != 0)

/* What never changes once a note or summary is made. */
typedef Summary {
    short obsolete;  /* S */
    short relies_on; /* L */
    byte floors;
    short follows    /* a report: its earlier editions; a mark: the writes that are before it in the lane */
}
Summary summaries[WRITES + SUMMARIES];
#define SUMMARY(index) summaries[(index) - FIRST_NOTE]

/* ---- Nodes ---- */
typedef Node {
    short table;    /* the winner of each key, notes and summaries; the node's lane offers the same */
    short obsolete; /* OBSOLETE; 0.4: the ids that the node's purge records name */
    short adopted;  /* the summaries in the table that count here */
    short own_report; /* the latest report of this process */
    byte floors;    /* the ranks that a new write must exceed; 0.4: those that the hybrid clock has passed */
#ifdef LOSER_REPORTS
    byte wrote;     /* the ids of this process */
    byte lost;      /* those of them that have lost since its latest report */
    byte lost_to;   /* the ids that they lost against */
#endif
    /* The rest is for the properties. No rule reads it. */
    byte had;       /* the ranks of each key up to the greatest that this process had in its table */
    byte beaten;    /* the ids that this node must never show again */
    byte replaced   /* the ids that this process has overwritten or deleted */
}
Node nodes[NODES];
#define ENTRY(n, key) (nodes[n].table & (key))
#define UP_TO_ENTRIES(n) (UP_TO(ENTRY(n, KEY(0))) & KEY(0) | UP_TO(ENTRY(n, KEY(1))) & KEY(1))
#define SHOWN(n) (nodes[n].table & VALUES)

/* These follow from the nodes, and are kept only to save time. */
short wanted[NODES]; /* the records whose arrival would change the node */
byte duties[NODES];  /* the writes about which the node still has to do something */
short in_transfer;   /* the records that one node has and another wants */

/* Scratch variables. Each is used within one d_step, so they are not part of the state. */
hidden int i, j, k, entry, loser, found;
/* The nodes are sorted after each step. Their names only make a printed trace readable. */
hidden byte names[NODES];

inline print_records(set)
{
#ifdef TRACE
    for (k : 0 .. RECORDS - 1) {
        if
        :: (set) & BIT(k) & VALUES -> printf(" value%d", k / 2 + 1)
        :: (set) & BIT(k) & TOMBSTONES -> printf(" tombstone%d", k / 2 + 1)
        :: (set) & BIT(k) & ALL_NOTES -> printf(" note%d", k - FIRST_NOTE + 1)
        :: (set) & BIT(k) & ALL_FULL -> printf(" summary%d", k - FIRST_FULL + 1)
        :: else
        fi;
        if
        :: (set) & BIT(k) & second_key -> printf("(key2)")
        :: else
        fi
    }
#endif
    skip
}

#ifdef TRACE
#define TELL(n, text, set) printf("node %c ", 'A' + names[n]); printf(text); print_records(set); printf("\n")
#else
#define TELL(n, text, set) skip
#endif

/* ---- Properties ---- */
#define NO_LOSS 1
#define KEEPS_A_VALUE 2
#define LATER_WRITE_WINS 4
#define CONVERGES 8
#define STAYS_DELETED 16
#define FREES_TOMBSTONES 32

/* ---- Changes of a table, with what the properties must remember of them ---- */
inline put(n, record)
{
    nodes[n].table = nodes[n].table & ~KEY_OF(record) | record;
    nodes[n].had = nodes[n].had | UP_TO(record) & KEY_OF(record)
}

inline note_beaten(n, records)
{
    nodes[n].beaten = nodes[n].beaten | IDS(records)
}

byte full_count;
#define HAS_ROOM_FOR_SUMMARY (full_count < SUMMARIES)
#define NEXT_FULL (FIRST_FULL + full_count)

inline publish(n, index)
{
    made = made | BIT(index);
    nodes[n].table = nodes[n].table | BIT(index)
}
