/* SPDX-License-Identifier: Apache-2.0 */
/* sync.pml: a node joins while keys move between lanes. README.md describes the searches and the assumptions.
 *
 * The members see each other's lanes at once. The joiner receives each lane late, and one record at a time. */
#include "common.pml"

#ifndef MEMBERS
#define MEMBERS 3
#endif
#ifndef KEYS
#define KEYS 1
#endif
/* Overwrites and deletions during the join. Each key has one write before it. */
#ifndef WRITES
#define WRITES 0
#endif
/* Crashes and leaves before the sync. */
#ifndef CRASHES
#define CRASHES 0
#endif
#ifndef LEAVES
#define LEAVES 0
#endif
/* The members to which the joiner may have a link, as a bit mask. */
#ifndef NEIGHBOURS
#define NEIGHBOURS ALL_MEMBERS
#endif
#if MEMBERS > 4 || KEYS > 2 || WRITES > 2
#error "the model has room for 4 members, 2 keys and 2 writes"
#endif

#define SYNC_IS_COMPLETE 1
#define SURVIVES_LEAVES 2
#define NOT_STUCK 4

/* ---- State ----
 * A write is one bit, and each key has three. A higher bit is a later write. A table or lane has at most one write of each key. */
#define KEY(k) (7 << 3 * (k))
#define FIRST_WRITES (KEYS == 1 -> 1 : 9)
#define ENTRY(n, k) (table[n] & KEY(k))
/* Whether the first set has, for each key, the write of the second set or a later one. */
#define COVERS(set, other) (((set) & KEY(0)) >= ((other) & KEY(0)) && ((set) & KEY(1)) >= ((other) & KEY(1)))

#define JOINER MEMBERS
#define ALL_MEMBERS (BIT(MEMBERS) - 1)
#define IS_LIVE(n) (live & BIT(n))
#define LIVE_MEMBERS (live & ALL_MEMBERS)

byte live = BIT(MEMBERS + 1) - 1;
byte table[MEMBERS + 1];
byte lane[MEMBERS + 1];
byte latest = FIRST_WRITES;
byte write_count, crash_count, leave_count;

/* The joiner. Versions matter only as "behind or not", so the model has none, and keys may move any number of times. */
byte unseen[MEMBERS]; /* the keys whose record in this lane the joiner has not received */
byte links;           /* this and the next four are sets of members, or of their lanes */
byte awaited;         /* the lane's version is below its goal */
byte arriving;        /* the lane is in transfer */
byte passed;          /* the lane has met its goal, and is not checked again */
byte answered;        /* the member has sent an inventory on the open link */
byte listed[MEMBERS]; /* the writes of that inventory that the joiner has not seen */
byte seen;            /* the writes that are in its table or obsolete */
bool has_goals, is_synced;

/* For the properties. No rule reads these. */
byte had_at_link[MEMBERS]; /* the member's table when its link opened */
bool has_lost_a_lane;      /* a member has stopped without its hand-over */

byte actor, key;
hidden byte i, k, holders, missing, is_settled;

#ifdef TRACE
#define TELL(n, text) printf("node %c ", (n == JOINER -> 'J' : 'A' + n)); printf(text); printf("\n")
#define TELL_OF(n, text, number) printf("node %c ", (n == JOINER -> 'J' : 'A' + n)); printf(text, number); printf("\n")
#else
#define TELL(n, text) skip
#define TELL_OF(n, text, number) skip
#endif

/* ---- Lanes ---- */

#define MERGE(n, k, write) table[n] = ((write) > ENTRY(n, k) -> table[n] & ~KEY(k) | (write) : table[n])

/* `write` is 0 for a withdrawal. */
inline set_in_lane(n, of_key, write)
{
    lane[n] = lane[n] & ~KEY(of_key) | write;
    for (i : 0 .. MEMBERS - 1) {
        MERGE(i, of_key, (IS_LIVE(i) -> lane[n] & KEY(of_key) : 0))
    }
    if
    :: n != JOINER ->
        unseen[n] = unseen[n] | BIT(of_key);
#ifdef PROMPT_NOTICES
        /* The joiner hears of the change at once. */
        arriving = arriving | BIT(n)
#endif
    :: else
    fi
}

/* ---- Holders (holders.c) ---- */

#define HOLDS(n, k, write) (n <= JOINER && IS_LIVE(n) && (lane[n % (JOINER + 1)] & KEY(k)) == (write) -> BIT(n) : 0)
#define HOLDERS(k, write) (HOLDS(0, k, write) | HOLDS(1, k, write) | HOLDS(2, k, write) | HOLDS(3, k, write) | HOLDS(4, k, write))
#define ARE_TWO(set) ((set) & ((set) - 1))
/* The first key prefers the last nodes, and so the joiner. The second key prefers the first nodes. */
#define PREFERRED_TO(n, k) (k == 0 -> ~(BIT(n + 1) - 1) : BIT(n) - 1)

/* Holders act after the lanes' goals, and do not wait for an inventory. */
#define MAY_HOLD(n) (n != JOINER || is_synced || (has_goals && passed == ALL_MEMBERS))
#define LACKS_HOLDERS(n, k) (ENTRY(n, k) != (lane[n] & KEY(k)) && !ARE_TWO(holders))

inline publish(n, of_key)
{
    TELL_OF(n, "publishes key %d", of_key + 1);
    set_in_lane(n, of_key, ENTRY(n, of_key))
}

/* Turns are any delay. With STALE_VIEWS, a node may publish although a less preferred one has just done so. The joiner always may. */
inline act_as_holder(n, of_key)
{
    holders = HOLDERS(of_key, ENTRY(n, of_key)) & ~BIT(n);
    if
    :: ENTRY(n, of_key) == 0
    :: else ->
        if
        :: (lane[n] & KEY(of_key)) && ARE_TWO(holders & ((lane[n] & ENTRY(n, of_key)) -> PREFERRED_TO(n, of_key) : ~0)) ->
            TELL_OF(n, "withdraws key %d", of_key + 1);
            set_in_lane(n, of_key, 0)
        :: else ->
#ifdef STALE_VIEWS
            holders = holders & PREFERRED_TO(n, of_key);
#endif
            if
            :: LACKS_HOLDERS(n, of_key) || (n == JOINER && !(lane[n] & ENTRY(n, of_key))) -> publish(n, of_key)
            :: else
            fi
        fi
    fi
}

/* With LAGGING, a write stays in its writer's table until the writer acts as a holder, like an entry from a data directory. */
inline write(n, of_key)
{
    TELL_OF(n, "writes key %d", of_key + 1);
    write_count++;
    latest = latest + (latest & KEY(of_key));
    MERGE(n, of_key, latest & KEY(of_key));
#ifndef LAGGING
    set_in_lane(n, of_key, ENTRY(n, of_key))
#endif
}

/* ---- Departed members (departed.c) ---- */

/* The lane keeps its version, so the joiner still has to receive it, and it arrives empty. A large lane is dropped in
 * batches, so each key has its own step. */
inline drop_copy(n, of_key)
{
    missing = false;
    holders = HOLDERS(of_key, lane[n] & KEY(of_key));
    for (i : 0 .. MEMBERS - 1) {
        missing = missing || (IS_LIVE(i) && (lane[n] & ENTRY(i, of_key)) && !ARE_TWO(holders))
    }
    if
    :: !missing ->
        TELL(n, "has departed, and the members drop its copy");
        lane[n] = lane[n] & ~KEY(of_key)
    :: else
    fi
}

/* ---- The joiner's links ---- */

inline open_link(n)
{
    TELL_OF(JOINER, "opens a link to %c", 'A' + n);
    links = links | BIT(n);
    had_at_link[n] = table[n];
    has_goals = true;
    passed = 0;
    for (i : 0 .. MEMBERS - 1) {
        awaited = awaited | (unseen[i] -> BIT(i) : 0)
    }
    skip
}

inline close_link(n)
{
    links = links & ~BIT(n);
    answered = answered & ~BIT(n);
    had_at_link[n] = 0;
#ifndef WITHOUT_END_OF_INVENTORY
    listed[n] = 0
#endif
}

/* Any linked member may relay any lane. A transfer ends when the joiner has the lane's present version. */
inline receive(n, of_key)
{
    TELL_OF(JOINER, "receives a record from the lane of %c", 'A' + n);
    MERGE(JOINER, of_key, lane[n] & KEY(of_key));
    seen = seen | lane[n] & KEY(of_key);
    unseen[n] = unseen[n] & ~BIT(of_key);
    arriving = (unseen[n] -> arriving | BIT(n) : arriving & ~BIT(n));
    awaited = (unseen[n] -> awaited : awaited & ~BIT(n));
    for (i : 0 .. MEMBERS - 1) {
        listed[i] = listed[i] & ~seen
    }
    skip
}

/* ---- The sync (sync.c, inventory.c) ---- */

#define HAS_MET_GOAL(n) (((awaited | arriving) & BIT(n)) == 0)

/* The question and its answer are one step. A late question only lists more writes that the joiner has seen since. */
inline take_inventory(n)
{
    TELL_OF(JOINER, "receives an inventory from %c", 'A' + n);
    answered = answered | BIT(n);
    listed[n] = table[n] & ~seen
}

#define LISTED (listed[0] | listed[1 % MEMBERS] | listed[2 % MEMBERS] | listed[3 % MEMBERS])
/* Release 0.5 has no inventory. SECOND_CHECK adds only another look at all lanes. */
#if defined(WITHOUT_INVENTORY) && defined(SECOND_CHECK)
#define HAS_EVERYTHING ((awaited | arriving) == 0)
#elif defined(WITHOUT_INVENTORY)
#define HAS_EVERYTHING true
#elif defined(WITHOUT_ONE_ANSWER)
#define HAS_EVERYTHING (answered == links && LISTED == 0)
#elif defined(WITHOUT_EVERY_ANSWER)
#define HAS_EVERYTHING (answered != 0 && LISTED == 0)
#else
#define HAS_EVERYTHING (answered == links && LISTED == 0 && (answered != 0 || LIVE_MEMBERS == 0))
#endif
#define MAY_SYNC (has_goals && passed == ALL_MEMBERS && HAS_EVERYTHING)

inline become_synced()
{
    TELL(JOINER, "is synced");
    /* If all members have stopped, nobody can tell the joiner what it lacks. */
    CHECK(SYNC_IS_COMPLETE, LIVE_MEMBERS == 0 || COVERS(table[JOINER], FIRST_WRITES));
    for (i : 0 .. MEMBERS - 1) {
        CHECK(SYNC_IS_COMPLETE, COVERS(table[JOINER], had_at_link[i]));
        had_at_link[i] = 0;
        listed[i] = 0
    }
    is_synced = true
}

/* ---- Departures ---- */

inline stop(n)
{
    live = live & ~BIT(n);
    table[n] = 0;
    close_link(n)
}

inline crash(n)
{
    TELL(n, "crashes");
    crash_count++;
    has_lost_a_lane = true;
    stop(n)
}

/* A leaving node publishes the entries that have no other holder. The last member waits until the joiner has its lane, unless
 * LEAVE_TIMEOUT ends that wait. */
inline leave(n)
{
#ifndef WITHOUT_HAND_OVER
    for (k : 0 .. KEYS - 1) {
        if
        :: HOLDERS(k, ENTRY(n, k)) == 0 -> publish(n, k)
        :: else
        fi
    }
#endif
    missing = (LIVE_MEMBERS == BIT(n) && unseen[n]);
#ifdef LEAVE_TIMEOUT
    has_lost_a_lane = has_lost_a_lane || missing;
    missing = false;
#endif
    if
    :: !missing -> TELL(n, "leaves"); leave_count = leave_count + !is_synced; stop(n)
    :: else
    fi
}

/* ---- Properties of a state ---- */

/* The joiner has a link and every lane, no member has anything to publish, and a new inventory would change nothing. */
inline find_whether_settled()
{
    is_settled = links != 0;
    for (i : 0 .. MEMBERS - 1) {
        is_settled = is_settled && !unseen[i] && ((passed & BIT(i)) || !HAS_MET_GOAL(i));
#ifndef WITHOUT_INVENTORY
        is_settled = is_settled && !((links & BIT(i)) && passed == ALL_MEMBERS &&
                                     !((answered & BIT(i)) && listed[i] == (table[i] & ~seen)));
#endif
        for (k : 0 .. KEYS - 1) {
            holders = HOLDERS(k, ENTRY(i, k));
            is_settled = is_settled && !(IS_LIVE(i) && LACKS_HOLDERS(i, k))
        }
    }
    skip
}

inline check_properties()
{
    find_whether_settled();
    CHECK(NOT_STUCK, is_synced || !is_settled || MAY_SYNC);
    /* A write during the join can be lost with the only lane that has it. */
    CHECK(SURVIVES_LEAVES, !is_synced || LIVE_MEMBERS || COVERS(table[JOINER], (has_lost_a_lane -> FIRST_WRITES : latest)))
}

/* ---- The search ---- */

/* Saves states. After the sync, only the records still matter. */
inline forget_what_cannot_matter()
{
    if
    :: is_synced -> links = LIVE_MEMBERS; awaited = 0; arriving = 0; passed = 0; answered = 0; seen = 0; leave_count = 0
    :: else
    fi
}

#define IS_MEMBER(n) (n != JOINER && IS_LIVE(n))
#define IS_LINKED(n) (links & BIT(n))
/* Before the sync, one of the joiner's neighbours stays. After it, all members may leave. */
#define MAY_DEPART(n) (IS_MEMBER(n) && (LIVE_MEMBERS & NEIGHBOURS & ~BIT(n)))

active proctype cluster()
{
    /* The first two members hold each key, as after any change of the members. */
    d_step {
        for (i : 0 .. MEMBERS - 1) {
            table[i] = FIRST_WRITES;
            lane[i] = (i < 2 -> FIRST_WRITES : 0);
            unseen[i] = (i < 2 -> BIT(KEYS) - 1 : 0)
        }
        skip
    }
    do
    :: d_step { check_properties(); skip }
    :: atomic {
        select (actor : 0 .. JOINER);
        select (key : 0 .. KEYS - 1);
        if
        :: d_step { IS_LIVE(actor) && MAY_HOLD(actor) -> act_as_holder(actor, key); skip }
        :: d_step { IS_MEMBER(actor) && write_count < WRITES -> write(actor, key); skip }
        :: d_step { !IS_LIVE(actor) && (lane[actor] & KEY(key)) -> drop_copy(actor, key); skip }
        :: d_step { actor != JOINER && links && (unseen[actor] & BIT(key)) -> receive(actor, key) }
        :: d_step { is_synced && IS_MEMBER(actor) -> leave(actor); skip }
        :: !is_synced && key == 0 ->
            if
            :: d_step { IS_MEMBER(actor) && (NEIGHBOURS & ~links & BIT(actor)) -> open_link(actor) }
#ifdef BROKEN_LINKS
            :: d_step { IS_LINKED(actor) -> TELL_OF(JOINER, "loses its link to %c", 'A' + actor); close_link(actor) }
#endif
            :: d_step { actor != JOINER && has_goals && HAS_MET_GOAL(actor) && (passed & (BIT(actor + 1) - 1)) == BIT(actor) - 1 ->
                TELL_OF(JOINER, "passes the lane of %c", 'A' + actor);
                passed = passed | BIT(actor)
            }
#ifndef WITHOUT_INVENTORY
            :: d_step { IS_LINKED(actor) && passed == ALL_MEMBERS -> take_inventory(actor) }
#endif
            :: d_step { actor == JOINER && MAY_SYNC -> become_synced() }
            :: d_step { MAY_DEPART(actor) && crash_count < CRASHES -> crash(actor) }
            :: d_step { MAY_DEPART(actor) && leave_count < LEAVES -> leave(actor); skip }
            :: true
            fi
        :: true
        fi;
        d_step { forget_what_cannot_matter(); actor = 0; key = 0 }
    }
    od
}
