/* SPDX-License-Identifier: Apache-2.0 */
/* revert.pml: node A is reverted to a snapshot of its memory, and issues its write ids again. README.md describes the searches.
 * With ONLY_CUT_OFF, it just loses its links. With FORGOTTEN, the peer that it meets afterwards has no copy of its lane.
 *
 * The steps are those of rules.pml, with the same names. But a record is not its id here, and two records can have the same id. */
#include "common.pml"

#ifndef NODES
#define NODES 2
#endif
#ifndef WRITES
#define WRITES 3
#endif
#ifndef SUMMARIES
#define SUMMARIES 0
#endif
/* Bit masks of the stamps that are deletions, and of the nodes that write. */
#ifndef DELETIONS
#define DELETIONS 0
#endif
#ifndef WRITERS
#define WRITERS 1
#endif

/* The losses that `accept_risks` allows. A search shows each of them by leaving it out. */
#define OWN_WRITE 1
#define BEATEN_VALUE 2
#define BELOW_PURGE 4
#ifndef RISKS
#define RISKS (OWN_WRITE | BEATEN_VALUE | BELOW_PURGE)
#endif

#define NO_LOSS 1
#define KEEPS_OWN_WRITES 2
#define CONVERGES 4
/* A reissue can violate these, so after a revert they are checked only on request. */
#ifdef ONLY_CUT_OFF
#define STAYS_DELETED 8
#define NO_REISSUE 16
#else
#define STAYS_DELETED 256
#define NO_REISSUE 512
#endif

/* ---- Records ----
 * A record is one bit. From the lowest bit:
 *   COPIES bits for each stamp   the write and its reissued copies, each of which beats those before it
 *   one bit for each stamp       the report that follows the write
 *   SUMMARIES bits               full summaries
 * An id is the bit of the first record that had it. */
#define COPIES (NODES + 1)
#define FIRST_REPORT (COPIES * WRITES)
#define FIRST_FULL (FIRST_REPORT + WRITES)
#define RECORDS (FIRST_FULL + SUMMARIES)
#if RECORDS > 20 || WRITES > 4
#error "a set of records has 20 bits, for at most 4 writes"
#endif
#define ALL_WRITES (BIT(FIRST_REPORT) - 1)
#define STAMP(record) ((record) / COPIES)
#define WITH_STAMP(stamp) ((BIT(COPIES) - 1) << COPIES * (stamp))
#define UP_TO_STAMP(stamp) (BIT(COPIES * ((stamp) + 1)) - 1)
#define DELETION(stamp) (DELETIONS & BIT(stamp) -> WITH_STAMP(stamp) : 0)
#define TOMBSTONES (DELETION(0) | DELETION(1) | DELETION(2) | DELETION(3))
#define VALUES (ALL_WRITES & ~TOMBSTONES)

int made, second_key;
byte id_of[RECORDS];
int with_id[RECORDS]; /* the records that have this id */
#define ID(record) BIT(id_of[record])
#define KEY(k) (ALL_WRITES & (k == 0 -> ~second_key : second_key))
#define KEY_OF(record) KEY(((second_key >> (record)) & 1))

typedef Summary {
    int obsolete;
    int relies_on;
    int floors
}
Summary summaries[WRITES + SUMMARIES];
#define SUMMARY(record) summaries[(record) - FIRST_REPORT]
byte full_count;

/* ---- Nodes ---- */
typedef Node {
    int table;       /* records; the node's lane offers the same */
    int adopted;     /* records */
    int obsolete;    /* ids */
    int floors;      /* the writes whose stamps are at most the floor of their key */
    int beaten;      /* for STAYS_DELETED: the writes that have lost here against a later stamp */
    byte own_report  /* the index of its latest report, or 0 */
}
Node nodes[NODES + 1];
#define A 0
#define PEER 1
#define SNAPSHOT NODES

mtype = { BEFORE_SNAPSHOT, LOST_TIMELINE, UNLINKED, LINKED_AGAIN };
mtype phase = BEFORE_SNAPSHOT;
int unconfirmed;            /* the records that A has made, and that no PONG has confirmed */
int removed;                /* the writes up to the greatest stamp that A has removed from its table */
int at_risk;                /* the writes that a revert without evidence may cost */
int unused_ids;             /* the ids of the lost timeline that A has not issued again */
int lost_records;           /* the records that A made in the lost timeline */
byte lost[2 * WRITES + SUMMARIES]; /* the ids that A issued in the lost timeline, in order */
byte lost_count, repeated_count;
bool has_evidence;          /* a member has received a record of the lost timeline */
bool has_foreign_write;     /* A has learned of a write with its own process id that it cannot have made */
bool is_in_doubt;           /* A has received something on a link that it has not compared yet */
bool has_floor_risen;       /* the common floor is above every stamp */

byte actor, chosen;
hidden int i, j, record, ids, entry, loser, candidates, named, blocked, fresh, is_settled, is_shared, member, deleted, awaited;

#ifdef TRACE
inline print_record(which)
{
    if
    :: which < FIRST_REPORT ->
        if
        :: BIT(which) & TOMBSTONES -> printf(" tombstone")
        :: else -> printf(" value")
        fi;
        printf("%d.%d of key %d", STAMP(which) + 1, which % COPIES, 1 + ((second_key >> which) & 1))
    :: else -> printf(" summary%d", which - FIRST_REPORT + 1)
    fi;
    printf(" (id %d)\n", id_of[which])
}
#define TELL(n, text, which) printf("node %c ", 'A' + n); printf(text); print_record(which)
#define TELL_A(text) printf("node A "); printf(text); printf("\n")
#else
#define TELL(n, text, which) skip
#define TELL_A(text) skip
#endif

inline find_ids(records)
{
    ids = 0;
    for (j : 0 .. RECORDS - 1) {
        ids = ids | ((records) & BIT(j) -> ID(j) : 0)
    }
    skip
}

/* ---- Ids ---- */

/* A reverted process counts on from the snapshot, until it takes a new process id. */
inline issue_id(n, which)
{
    made = made | BIT(which);
    id_of[which] = which;
    if
    :: n == A && phase == LOST_TIMELINE -> lost[lost_count] = which; lost_count++; lost_records = lost_records | BIT(which)
    :: n == A && phase == UNLINKED && repeated_count < lost_count -> id_of[which] = lost[repeated_count]; repeated_count++
    :: else
    fi;
    with_id[id_of[which]] = with_id[id_of[which]] | BIT(which);
#ifdef FORGOTTEN
    unused_ids = (n == A && phase == LOST_TIMELINE -> unused_ids | ID(which) : unused_ids & ~ID(which));
#endif
#ifndef WITHOUT_FIRST_DEFENCE
    unconfirmed = unconfirmed | (n == A && (phase == BEFORE_SNAPSHOT || phase == UNLINKED) -> BIT(which) : 0)
#endif
}

/* ---- The second defence: an id alone excludes no write. With COMMON_FLOOR, every floor is above every stamp ---- */

#define IS_OBSOLETE(n, record) (nodes[n].obsolete & ID(record))
#if defined(WITHOUT_SECOND_DEFENCE) || defined(COMMON_FLOOR)
#define IS_EXCLUDED(n, record) IS_OBSOLETE(n, record)
#else
#define IS_EXCLUDED(n, record) (IS_OBSOLETE(n, record) && (has_floor_risen || (BIT(record) & (nodes[n].floors | ~ALL_WRITES))))
#endif

/* Two entries with one id are harmless only until one of them is replaced. By then, the common floor may have passed the other. */
#ifdef WITHOUT_TWIN_CHECK
#define HAS_TWIN(n, record) false
#else
#define HAS_TWIN(n, record) (nodes[n].table & with_id[id_of[record]] & ~BIT(record))
#endif

#if defined(WITHOUT_SECOND_DEFENCE) || defined(COMMON_FLOOR)
#define NEEDS_REISSUE(n, record) false
#elif defined(WITHOUT_REISSUE)
#define NEEDS_REISSUE(n, record) ((nodes[n].table & ALL_WRITES & BIT(record)) && HAS_TWIN(n, record))
#else
#define NEEDS_REISSUE(n, record) ((nodes[n].table & ALL_WRITES & BIT(record)) && (IS_OBSOLETE(n, record) || HAS_TWIN(n, record)))
#endif

/* Without a new process id, the id of a copy can be a repeated one too. Otherwise `reissue` asserts that there is room. */
#ifdef WITHOUT_FIRST_DEFENCE
#define HAS_ROOM_FOR_COPY(record) (WITH_STAMP(STAMP(record)) & ~made)
#else
#define HAS_ROOM_FOR_COPY(record) true
#endif

/* The copy has the same stamp and a fresh id. */
inline reissue(n, which)
{
    fresh = which;
    do
    :: made & BIT(fresh) -> fresh++
    :: else -> break
    od;
    assert(STAMP(fresh) == STAMP(which));
    issue_id(n, fresh);
    TELL(n, "reissues", fresh);
    CHECK(NO_REISSUE, false);
    nodes[n].table = nodes[n].table & ~BIT(which) | BIT(fresh)
}

inline reissue_after_review(n, which)
{
    nodes[n].obsolete = nodes[n].obsolete | ID(which);
    reissue(n, which)
}

/* ---- The rules of rules.pml ---- */

inline merge_write(n, which)
{
    entry = nodes[n].table & KEY_OF(which);
    loser = (BIT(which) > entry -> entry : BIT(which));
    entry = (BIT(which) > entry -> BIT(which) : entry);
    nodes[n].table = nodes[n].table & ~KEY_OF(which) | entry;
    for (i : 0 .. WRITES - 1) {
        nodes[n].beaten = nodes[n].beaten |
            ((CHECKED & STAYS_DELETED) && (loser & WITH_STAMP(i)) && !(entry & WITH_STAMP(i)) -> WITH_STAMP(i) : 0)
    }
    find_ids(entry);
    entry = ids;
    find_ids(loser);
    loser = ids & ~entry;
    nodes[n].obsolete = nodes[n].obsolete | loser
}

inline merge_summary(n, which)
{
    nodes[n].table = nodes[n].table | BIT(which);
    nodes[n].floors = nodes[n].floors | SUMMARY(which).floors
}

inline report(n, which)
{
    fresh = FIRST_REPORT + STAMP(which);
    i = nodes[n].own_report;
    if
    :: i != 0 ->
        SUMMARY(fresh).obsolete = SUMMARY(i).obsolete | ID(i);
        SUMMARY(fresh).relies_on = SUMMARY(i).relies_on & ~loser
    :: else
    fi;
    SUMMARY(fresh).obsolete = SUMMARY(fresh).obsolete | loser;
    SUMMARY(fresh).relies_on = SUMMARY(fresh).relies_on | ID(which);
    issue_id(n, fresh);
    TELL(n, "reports that in", fresh);
    merge_summary(n, fresh);
    nodes[n].own_report = fresh
}

#define MAY_WRITE(n, which) (!(made & BIT(which)) && BIT(which) > ((nodes[n].table | nodes[n].floors) & KEY_OF(which)))

inline write(n, which)
{
    issue_id(n, which);
    TELL(n, "writes", which);
    merge_write(n, which);
    if
    :: loser -> report(n, which)
    :: else
    fi
}

inline collect_named(set)
{
    named = 0;
    for (i : FIRST_REPORT .. RECORDS - 1) {
        named = named | ((set) & BIT(i) -> SUMMARY(i).obsolete : 0)
    }
    skip
}

inline adopt(n)
{
    candidates = nodes[n].table & ~ALL_WRITES & ~nodes[n].adopted;
    find_ids(nodes[n].table & ALL_WRITES);
    do
    :: collect_named(candidates);
        blocked = 0;
        for (i : FIRST_REPORT .. RECORDS - 1) {
            blocked = blocked | (SUMMARY(i).relies_on & ~(ids | nodes[n].obsolete | named) -> candidates & BIT(i) : 0)
        }
        if
        :: blocked -> candidates = candidates & ~blocked
        :: else -> break
        fi
    od;
    nodes[n].obsolete = nodes[n].obsolete | named;
    nodes[n].adopted = nodes[n].adopted | candidates
}

/* The writes up to the latest deletion of their key. */
inline find_deleted()
{
    deleted = 0;
    for (i : 0 .. WRITES - 1) {
        deleted = deleted | (made & DELETION(i) -> UP_TO_STAMP(i) & KEY_OF(i * COPIES) : 0)
    }
    skip
}

/* Release 0.6 also remembers the writes that have lost on A. The model leaves that out, so only another node may show its fault. */
#ifdef GUESSES
#define CHECKS_A false
#else
#define CHECKS_A true
#endif

inline drop(n)
{
    find_deleted();
    for (i : 0 .. RECORDS - 1) {
        if
        :: (nodes[n].table & BIT(i)) && IS_EXCLUDED(n, i) ->
            TELL(n, "drops", i);
            CHECK(NO_LOSS, n == A || !(BIT(i) & VALUES & ~deleted & ~at_risk));
            CHECK(KEEPS_OWN_WRITES, n != A || !(BIT(i) & VALUES & ~deleted & ~at_risk));
#if defined(FORGOTTEN) && !defined(WITHOUT_REMOVED_STAMP)
            removed = removed | (n == A && phase != LOST_TIMELINE && i < FIRST_REPORT -> UP_TO_STAMP(STAMP(i)) : 0);
#endif
            nodes[n].table = nodes[n].table & ~BIT(i)
        :: else
        fi
    }
    nodes[n].adopted = nodes[n].adopted & nodes[n].table;
    nodes[n].own_report = (nodes[n].table & BIT(nodes[n].own_report) -> nodes[n].own_report : 0);
    CHECK(STAYS_DELETED, (n == A && !CHECKS_A) || !(nodes[n].table & VALUES & nodes[n].beaten))
}

inline publish_full_summary(n)
{
    fresh = FIRST_FULL + full_count;
    full_count++;
    find_ids(nodes[n].adopted);
    SUMMARY(fresh).obsolete = nodes[n].obsolete | ids;
    find_ids(nodes[n].table & ALL_WRITES);
    SUMMARY(fresh).relies_on = ids & ~nodes[n].obsolete;
    SUMMARY(fresh).floors = nodes[n].floors;
    issue_id(n, fresh);
    TELL(n, "publishes", fresh);
    merge_summary(n, fresh)
}

inline purge(n, which)
{
    TELL(n, "purges", which);
    nodes[n].obsolete = nodes[n].obsolete | ID(which);
    nodes[n].floors = nodes[n].floors | UP_TO_STAMP(STAMP(which)) & KEY_OF(which);
    publish_full_summary(n)
}

inline find_whether_shared(n)
{
    collect_named(nodes[n].adopted);
    is_shared = (nodes[n].obsolete & ~named) == 0
}

/* ---- Links ---- */

/* The links from before the revert never deliver again, and A sends nothing on a new link before the comparison. */
#if defined(WITHOUT_FIRST_DEFENCE) || defined(WITHOUT_SEND_BARRIER)
#define A_MAY_SEND true
#else
#define A_MAY_SEND (phase != UNLINKED)
#endif
#define MAY_REVIEW(n) (n != A || !is_in_doubt)

#define OFFERED ((A_MAY_SEND -> nodes[A].table : 0) | nodes[1].table | nodes[NODES - 1].table)
/* A write that loses changes the node only if its id becomes obsolete by that. */
#define CHANGES(n, record) \
    (BIT(record) > (nodes[n].table & KEY_OF(record)) || \
     (!IS_OBSOLETE(n, record) && !(nodes[n].table & KEY_OF(record) & with_id[id_of[record]])))
#define WANTS(n, record) \
    ((OFFERED & ~nodes[n].table & BIT(record)) && !IS_EXCLUDED(n, record) && CHANGES(n, record))

/* ---- Evidence among the shared values: a record that shows a write which A cannot have made ---- */

#ifdef WITHOUT_UNUSED_IDS
#define HAS_UNUSED_ID(record) false
#else
#define HAS_UNUSED_ID(record) (ID(record) & unused_ids)
#endif
#define IS_TOO_EARLY(record) (!(unconfirmed & UP_TO_STAMP(STAMP(record))))
/* A write that A has made is in its table, or has lost against a write that is there or was removed. */
#define IS_TOO_LATE(record) (!(removed & BIT(record)) && BIT(COPIES * STAMP(record)) > (nodes[A].table & KEY_OF(record)))
#ifdef WITHOUT_IMPOSSIBLE_STAMPS
#define HAS_IMPOSSIBLE_STAMP(record) false
#else
#define HAS_IMPOSSIBLE_STAMP(record) ((with_id[id_of[record]] & unconfirmed) && (IS_TOO_EARLY(record) || IS_TOO_LATE(record)))
#endif
#define NAMES_UNUSED_ID(record) ((SUMMARY(record).obsolete | SUMMARY(record).relies_on) & unused_ids)
#ifdef WITHOUT_SUMMARY_EVIDENCE
#define IS_FOREIGN_SUMMARY(record) false
#else
#define IS_FOREIGN_SUMMARY(record) NAMES_UNUSED_ID(record)
#endif
#if defined(FORGOTTEN) && !defined(GUESSES)
#define IS_FOREIGN(record) \
    (phase == UNLINKED && (record < FIRST_REPORT -> HAS_UNUSED_ID(record) || HAS_IMPOSSIBLE_STAMP(record) : IS_FOREIGN_SUMMARY(record)))
#else
#define IS_FOREIGN(record) false
#endif
/* A examines a record even if it then refuses it. */
#ifdef WITHOUT_REFUSED_EVIDENCE
#define REFUSES_EVIDENCE(record) false
#else
#define REFUSES_EVIDENCE(record) \
    (!has_foreign_write && (OFFERED & ~nodes[A].table & BIT(record)) && IS_FOREIGN(record) && !WANTS(A, record))
#endif

inline deliver(n, which)
{
    TELL(n, "receives", which);
#if !defined(WITHOUT_FIRST_DEFENCE) && !defined(WITHOUT_REVIEW_BARRIER)
    is_in_doubt = is_in_doubt || (n == A && phase == UNLINKED);
#endif
#ifndef FORGOTTEN
    has_evidence = has_evidence || (lost_records & BIT(which));
#endif
    has_foreign_write = has_foreign_write || (n == A && IS_FOREIGN(which));
    if
    :: which < FIRST_REPORT -> merge_write(n, which)
    :: else -> merge_summary(n, which)
    fi
}

/* ---- The revert ---- */

inline copy_node(to, from)
{
    nodes[to].table = nodes[from].table;
    nodes[to].adopted = nodes[from].adopted;
    nodes[to].obsolete = nodes[from].obsolete;
    nodes[to].floors = nodes[from].floors;
    nodes[to].beaten = nodes[from].beaten;
    nodes[to].own_report = nodes[from].own_report
}

/* A peer with a waiting summary lacks a part of the lost timeline, which only MISSES allows for a forgotten node. */
#if defined(FORGOTTEN) && !defined(MISSES)
#define MAY_REVERT (!(nodes[PEER].table & ~ALL_WRITES & ~nodes[PEER].adopted))
#else
#define MAY_REVERT true
#endif

inline revert()
{
    TELL_A("is reverted to the snapshot");
    copy_node(A, SNAPSHOT);
    phase = UNLINKED
}

/* ---- The first defence ---- */

/* The old ids do not become obsolete, because other nodes may have other writes with them. */
inline reissue_unconfirmed()
{
    for (record : 0 .. RECORDS - 1) {
        if
        :: nodes[A].table & unconfirmed & BIT(record) ->
            if
            :: record < FIRST_REPORT -> reissue(A, record)
#ifndef WITHOUT_WITHDRAWAL
            :: else -> nodes[A].table = nodes[A].table & ~BIT(record)
#else
            :: else
#endif
            fi
        :: else
        fi
    }
#ifndef WITHOUT_FORGETTING
    find_ids(unconfirmed);
    nodes[A].obsolete = nodes[A].obsolete & ~ids;
#endif
#ifdef WITHOUT_SECOND_ADOPTION
    nodes[A].adopted = nodes[A].adopted & nodes[A].table
#else
    /* A summary of another node may name an id that has just left the set. */
    nodes[A].adopted = 0
#endif
}

/* With MISSES, the first peer may be one that lacks the lost timeline. */
#ifdef MISSES
#define MAY_MISS true
#else
#define MAY_MISS (!has_evidence)
#endif

/* Without evidence, and below a common floor: an unconfirmed write, what it beats, and a lost write that A took for one of its own. */
inline accept_risks()
{
#if defined(FORGOTTEN) && defined(COMMON_FLOOR) && !defined(ONLY_CUT_OFF)
    for (i : 0 .. FIRST_REPORT - 1) {
        at_risk = at_risk | (RISKS & OWN_WRITE -> unconfirmed & BIT(i) : 0);
        at_risk = at_risk | ((RISKS & BEATEN_VALUE) && (unconfirmed & BIT(i)) -> (BIT(i) - 1) & KEY_OF(i) : 0);
        at_risk = at_risk | ((RISKS & BELOW_PURGE) && (lost_records & removed & BIT(i)) -> UP_TO_STAMP(STAMP(i)) & KEY_OF(i) : 0)
    }
    /* Nothing may be lost if a summary could have shown the revert. */
    for (i : FIRST_REPORT .. RECORDS - 1) {
        at_risk = ((nodes[PEER].table & BIT(i)) && NAMES_UNUSED_ID(i) -> 0 : at_risk)
    }
#endif
    skip
}

/* From now on, the node has a new process id. */
inline link_again(has_noticed)
{
    phase = LINKED_AGAIN;
    is_in_doubt = false;
    nodes[A].own_report = 0;
    if
    :: has_noticed -> TELL_A("concludes that it was reverted"); reissue_unconfirmed()
    :: else -> TELL_A("finds no evidence of a revert"); accept_risks()
    fi;
    unconfirmed = 0
}

/* The peer has no copy of A's lane, so A waits for the peer's table. Release 0.6 asks whether the peer knows an unconfirmed id. */
inline link_as_forgotten()
{
#ifdef GUESSES
    find_ids(nodes[PEER].table);
    named = ids | nodes[PEER].obsolete;
    find_ids(unconfirmed);
    link_again(named & ids)
#else
    awaited = 0;
#ifndef WITHOUT_WAIT_FOR_TABLE
    for (record : 0 .. RECORDS - 1) {
        awaited = awaited | (WANTS(A, record) || REFUSES_EVIDENCE(record) -> nodes[PEER].table & BIT(record) : 0)
    }
#endif
    if
    :: has_foreign_write || !awaited -> link_again(has_foreign_write)
    :: else
    fi
#endif
}

/* ---- Properties of a state ---- */

inline find_whether_settled()
{
    is_settled = A_MAY_SEND;
    for (member : 0 .. NODES - 1) {
        for (record : 0 .. RECORDS - 1) {
            is_settled = is_settled && !WANTS(member, record) && !NEEDS_REISSUE(member, record)
        }
    }
    skip
}

/* While a node has something to share, the nodes need to agree only on the values that nobody deleted or put at risk. */
inline check_convergence()
{
    find_whether_settled();
    find_deleted();
    candidates = VALUES;
    for (member : 0 .. NODES - 1) {
        find_whether_shared(member);
        candidates = candidates & (is_shared -> VALUES : ~deleted & ~at_risk)
    }
    for (member : 1 .. NODES - 1) {
        CHECK(CONVERGES, !is_settled || ((nodes[member].table ^ nodes[A].table) & candidates) == 0)
    }
    skip
}

/* ---- The search ---- */

/* With RISING_FLOOR. Purges of other keys take time, so the cluster has settled after the revert. */
inline raise_common_floor()
{
    find_whether_settled();
    if
    :: is_settled ->
        TELL_A("and all others now have a common floor above every stamp");
        has_floor_risen = true
    :: else
    fi
}

/* Saves states. */
inline forget_what_cannot_matter()
{
    if
    :: phase == UNLINKED || phase == LINKED_AGAIN ->
        nodes[SNAPSHOT].table = 0;
        nodes[SNAPSHOT].adopted = 0;
        nodes[SNAPSHOT].obsolete = 0;
        nodes[SNAPSHOT].floors = 0;
        nodes[SNAPSHOT].beaten = 0;
        nodes[SNAPSHOT].own_report = 0
    :: else
    fi;
    if
    :: phase == LINKED_AGAIN ->
        for (i : 0 .. lost_count - 1) {
            lost[i] = 0
        }
        lost_count = 0;
        repeated_count = 0;
        unused_ids = 0;
        lost_records = 0;
        removed = 0;
        has_foreign_write = false;
        has_evidence = false
    :: else
    fi
}

/* With EQUAL_CLOCKS, each write has a greater stamp than all before it. */
#ifdef EQUAL_CLOCKS
#define IS_NEXT_STAMP(which) (BIT(which) > (made & ALL_WRITES) && (which == 0 || (made & BIT(which - COPIES))))
#else
#define IS_NEXT_STAMP(which) true
#endif
#define MAY_CHOOSE(n, which) ((WRITERS & BIT(n)) && which < FIRST_REPORT && which % COPIES == 0 && IS_NEXT_STAMP(which))
#define MAY_SUMMARIZE(n) (full_count < SUMMARIES && MAY_REVIEW(n))

active proctype cluster()
{
    /* The keys are alike, so the lowest stamp has the first. */
    atomic {
        select (chosen : 0 .. BIT(WRITES - 1) - 1);
        d_step {
            for (i : 1 .. WRITES - 1) {
                second_key = second_key | (chosen & BIT(i - 1) -> WITH_STAMP(i) : 0)
            }
            chosen = 0
        }
    }
    do
    :: d_step { check_convergence() }
    :: atomic {
        select (actor : 0 .. NODES - 1);
        select (chosen : 0 .. RECORDS - 1);
        if
        :: d_step { MAY_CHOOSE(actor, chosen) && MAY_WRITE(actor, chosen) -> write(actor, chosen); skip }
        :: d_step { WANTS(actor, chosen) -> deliver(actor, chosen); skip }
        :: d_step { actor == A && REFUSES_EVIDENCE(chosen) -> TELL(A, "refuses", chosen); has_foreign_write = true }
        :: d_step { MAY_REVIEW(actor) && NEEDS_REISSUE(actor, chosen) && HAS_ROOM_FOR_COPY(chosen) -> reissue_after_review(actor, chosen) }
        :: d_step { MAY_SUMMARIZE(actor) && (nodes[actor].table & TOMBSTONES & BIT(chosen)) -> purge(actor, chosen) }
        :: d_step { MAY_SUMMARIZE(actor) && chosen == 0 && nodes[actor].obsolete ->
            find_whether_shared(actor);
            if
            :: !is_shared -> publish_full_summary(actor)
            :: else
            fi;
            skip
        }
        :: actor == A && chosen == 0 ->
            if
            :: d_step { phase == BEFORE_SNAPSHOT && unconfirmed -> TELL_A("receives a PONG"); unconfirmed = 0 }
#ifdef ONLY_CUT_OFF
            :: d_step { phase == BEFORE_SNAPSHOT -> TELL_A("is cut off"); phase = UNLINKED }
#else
            :: d_step { phase == BEFORE_SNAPSHOT -> TELL_A("is saved in a snapshot"); copy_node(SNAPSHOT, A); phase = LOST_TIMELINE }
            :: d_step { phase == LOST_TIMELINE && MAY_REVERT -> revert() }
#endif
#ifdef FORGOTTEN
            :: d_step { phase == UNLINKED -> link_as_forgotten(); skip }
#elif !defined(WITHOUT_FIRST_DEFENCE)
#ifndef ONLY_CUT_OFF
            :: d_step { phase == UNLINKED -> link_again(true) }
#endif
            :: d_step { phase == UNLINKED && MAY_MISS -> link_again(false) }
#endif
#ifdef RISING_FLOOR
            :: d_step { phase == LINKED_AGAIN && !has_floor_risen -> raise_common_floor(); skip }
#endif
            :: else -> goto no_step
            fi
        :: else -> goto no_step
        fi;
        d_step {
            if
            :: MAY_REVIEW(actor) -> adopt(actor); drop(actor)
            :: else
            fi;
            forget_what_cannot_matter();
            skip
        }
        skip;
no_step:
        actor = 0;
        chosen = 0
    }
    od
}
