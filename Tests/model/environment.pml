/* SPDX-License-Identifier: Apache-2.0 */
/* environment.pml: writers, lanes and faults, and the properties. Both sets of rules include it at their end.
 *
 * One process takes one step of one node at a time. No step is ever forced, so every delay and every temporary partition is tried. */

/* A configuration can save states by fixing which writes are deletions, and which have the second key. Bit 0 is the lowest rank. */
#define WIDEN(bits) (((bits) & 1 | ((bits) & 2) << 1 | ((bits) & 4) << 2 | ((bits) & 8) << 3) & VALUES)
#ifdef DELETIONS
#define KINDS (VALUES + WIDEN(DELETIONS))
#else
#define KINDS ALL_WRITES
#endif

#if defined(LOSER_REPORTS) && !defined(LATE_COPIES)
#error "LOSER_REPORTS needs LATE_COPIES, or a forgotten note would be used twice"
#endif

/* With REPLACEMENTS, nodes leave in an orderly way instead. */
#ifdef REPLACEMENTS
#define CRASHES false
#else
#define CRASHES true
#endif

byte deleted; /* the ranks of each key up to its greatest deletion or expiry */
byte restart_count;

/* The choices of the present step. They are 0 between steps. */
byte actor, chosen;
short choices;

hidden int a, b, group, member, previous, has_settled, shown, known, held;

/* Sets `chosen` to any member of `choices`, which is not empty. */
#define OPTION(index) :: d_step { choices & BIT(index) -> chosen = index; choices = 0 }
inline choose()
{
    if
    OPTION(0) OPTION(1) OPTION(2) OPTION(3) OPTION(4) OPTION(5) OPTION(6) OPTION(7)
    OPTION(8) OPTION(9) OPTION(10) OPTION(11) OPTION(12) OPTION(13) OPTION(14)
    fi
}

/* ---- Users ---- */

/* With EQUAL_CLOCKS, each write has a greater stamp than all before it. */
#ifdef EQUAL_CLOCKS
#define UNUSED_RANKS (3 * (IDS(made) + 1) & ALL_WRITES)
#else
#define UNUSED_RANKS (~IDS(made))
#endif
#define FREE_RANKS_OF(n, key) (KINDS & UNUSED_RANKS & key & NEXT_RANKS(n, key))
#define FREE_RANKS(n) (FREE_RANKS_OF(n, KEY(0)) | FREE_RANKS_OF(n, KEY(1)))

inline note_deletion(record)
{
    deleted = deleted | UP_TO(record) & KEY_OF(record)
}

/* Sets or deletes a key. */
inline write(n, index)
{
    TELL(n, "writes", BIT(index));
    CHECK(LATER_WRITE_WINS, BIT(index) > ((nodes[n].had | nodes[n].obsolete) & KEY_OF(BIT(index))));
    made = made | BIT(index);
    note_deletion(BIT(index) & TOMBSTONES);
    previous = ENTRY(n, KEY_OF(BIT(index)));
#ifdef REPLACEMENTS
    nodes[n].replaced = nodes[n].replaced | IDS(previous);
#endif
#ifdef LOSER_REPORTS
    nodes[n].wrote = nodes[n].wrote | IDS(BIT(index));
#endif
    merge(n, index);
    if
    :: previous != 0 -> after_write(n, index, previous)
    :: else
    fi
}

inline expire(n, index)
{
    TELL(n, "ends the TTL of", BIT(index));
    made = made | BIT(index + 1);
    note_deletion(BIT(index + 1));
    put(n, BIT(index + 1))
}

/* ---- Lanes ---- */

/* A lane has only the newest record of a key, and any one of its records can arrive alone. With LATE_COPIES, so can every record that was
 * ever published, as from the lane of a crashed or distant node that others pass on. */
inline find_deliveries(n)
{
#if defined(LATE_COPIES)
    choices = made & wanted[n]
#elif !defined(IS_NEXT_IN_LANE)
    choices = in_transfer & wanted[n]
#else
    for (a : 0 .. NODES - 1) {
        for (b : 0 .. RECORDS - 1) {
            choices = choices | (IS_NEXT_IN_LANE(a, n, b) -> BIT(b) & nodes[a].table & wanted[n] : 0)
        }
    }
    skip
#endif
}

inline deliver(n, index)
{
    TELL(n, "receives", BIT(index));
    merge(n, index);
    /* Readers see the result before the node does anything else. */
    CHECK(STAYS_DELETED, (SHOWN(n) & nodes[n].beaten) == 0)
}

/* ---- Faults ---- */

/* What only this node's lane had never arrives. The new process is an empty joiner. */
inline start_empty(n)
{
    restart_count++;
    nodes[n].table = 0;
    nodes[n].obsolete = 0;
    nodes[n].adopted = 0;
    nodes[n].own_report = 0;
#ifdef LOSER_REPORTS
    nodes[n].wrote = 0;
    nodes[n].lost = 0;
    nodes[n].lost_to = 0;
#endif
    nodes[n].floors = 0;
    nodes[n].had = 0;
    nodes[n].beaten = 0;
    nodes[n].replaced = 0
}

inline start_from_directory(n, records)
{
    held = records;
    TELL(n, "crashes, and starts with", held);
    /* A whole directory of a node that had nothing left to publish must keep all that the node knew. */
    known = (held == nodes[n].table && duties[n] == 0 -> nodes[n].beaten : 0);
    start_empty(n);
    for (a : 0 .. RECORDS - 1) {
        if
        :: held & BIT(a) -> merge(n, a)
        :: else
        fi
    }
    note_beaten(n, known)
}

/* Sets `choices` to any part of itself. */
inline lose_any_records()
{
    do
    :: d_step { chosen < RECORDS && (choices & BIT(chosen)) -> choices = choices & ~BIT(chosen); chosen++ }
    :: d_step { chosen < RECORDS -> chosen++ }
    :: chosen == RECORDS -> break
    od;
    skip
}

/* A node that leaves publishes what it has to, and waits until its lane has reached a member. A writer need not publish anything more
 * about its own overwrites, and so may as well crash. */
#define MAY_LEAVE(n, heir) (heir != n && (nodes[n].table & wanted[heir]) == 0 && (duties[n] & ~nodes[n].replaced) == 0)

inline replace_in_order(n, heir)
{
    TELL(n, "leaves, and an empty node takes its place", 0);
    note_beaten(heir, nodes[n].beaten);
    start_empty(n)
}

/* ---- Properties ---- */

inline check_always(n)
{
    for (b : 0 .. KEYS - 1) {
        /* A write is gone only for a greater one in the same table, or because a deletion of at least its rank was made. */
        known = nodes[n].beaten & made & VALUES & KEY(b);
        CHECK(NO_LOSS, (known & ~UP_TO(ENTRY(n, KEY(b))) & ~deleted) == 0)
    }
    CHECK(STAYS_DELETED, (SHOWN(n) & nodes[n].beaten) == 0)
}

#define IS_MEMBER(n) (group & BIT(n))

/* The members of the group have nothing left to send to each other, or to publish. */
inline find_whether_settled()
{
    held = 0;
    known = 0;
    has_settled = true;
    for (member : 0 .. NODES - 1) {
        held = held | (IS_MEMBER(member) -> nodes[member].table : 0);
        known = known | (IS_MEMBER(member) -> nodes[member].beaten : 0)
    }
    for (member : 0 .. NODES - 1) {
        has_settled = has_settled && !(IS_MEMBER(member) && (duties[member] || (held & wanted[member])))
    }
}

inline check_settled(n)
{
    CHECK(CONVERGES, SHOWN(n) == (held & VALUES));
    CHECK(STAYS_DELETED, (SHOWN(n) & known) == 0);
    CHECK(FREES_TOMBSTONES, (nodes[n].table & TOMBSTONES & known) == 0);
    for (b : 0 .. KEYS - 1) {
        CHECK(KEEPS_A_VALUE, (deleted & KEY(b)) || ((held | known) & KEY(b)) == 0 || (SHOWN(n) & KEY(b)));
        /* Whatever this node writes next beats every write that a member has or knows to be beaten. */
        CHECK(LATER_WRITE_WINS, ((held | known) & KEY(b) & ~UP_TO(IDS(ENTRY(n, KEY(b))) & TOMBSTONES) & ~nodes[n].floors) == 0)
    }
}

/* With PARTITIONS, every group of nodes is checked, as if the others were cut off or had crashed for good. */
#ifdef PARTITIONS
#define FIRST_GROUP 1
#else
#define FIRST_GROUP (BIT(NODES) - 1)
#endif

inline check_properties()
{
    for (member : 0 .. NODES - 1) {
        check_always(member)
    }
    for (group : FIRST_GROUP .. BIT(NODES) - 1) {
        find_whether_settled();
        member = (has_settled -> 0 : NODES);
        do
        :: member == NODES -> break
        :: else ->
            if
            :: IS_MEMBER(member) -> check_settled(member)
            :: else
            fi;
            member++
        od
    }
}

/* ---- The search ---- */

/* No rule depends on a node's name, so states that differ only in the order of the nodes are stored once. */
#define SWAP(x, y) found = x; x = y; y = found
#define SWAP_FIELD(field) SWAP(nodes[b].field, nodes[b + 1].field)
#define ORDER(field, otherwise) (nodes[b].field != nodes[b + 1].field -> nodes[b].field < nodes[b + 1].field : otherwise)
inline sort_nodes()
{
    for (a : 1 .. NODES - 1) {
        for (b : 0 .. NODES - 1 - a) {
            if
            :: ORDER(table, ORDER(obsolete, ORDER(own_report, ORDER(floors, ORDER(had, ORDER(replaced, false)))))) ->
                SWAP_FIELD(table); SWAP_FIELD(obsolete); SWAP_FIELD(adopted); SWAP_FIELD(own_report);
                SWAP_FIELD(floors); SWAP_FIELD(had); SWAP_FIELD(beaten); SWAP_FIELD(replaced);
#ifdef LOSER_REPORTS
                SWAP_FIELD(wrote); SWAP_FIELD(lost); SWAP_FIELD(lost_to);
#endif
                SWAP(duties[b], duties[b + 1]);
                SWAP(names[b], names[b + 1])
            :: else
            fi
        }
    }
}

/* Saves states. After the last write, nothing reads what decides the next one.
 * Without LATE_COPIES, a note or summary that no table has can never return. */
inline forget_what_cannot_matter()
{
    held = 0;
    for (a : 0 .. NODES - 1) {
        held = held | nodes[a].table;
        if
        :: IDS(made) == ALL_WRITES ->
#ifndef READS_FLOORS
            nodes[a].floors = ALL_WRITES;
#endif
#ifndef LOSER_REPORTS
            nodes[a].own_report = 0;
#endif
            nodes[a].had = 0
        :: else
        fi
    }
#ifndef READS_FLOORS
    for (a : FIRST_FULL .. RECORDS - 1) {
        SUMMARY(a).floors = (IDS(made) == ALL_WRITES -> 0 : SUMMARY(a).floors)
    }
#endif
#if !defined(LATE_COPIES) && !defined(OLD_DIRECTORIES) && !defined(IS_NEXT_IN_LANE)
    held = held | ALL_WRITES;
    made = made & held;
    for (a : 0 .. NODES - 1) {
        nodes[a].obsolete = nodes[a].obsolete & held
    }
    for (a : FIRST_NOTE .. RECORDS - 1) {
        SUMMARY(a).obsolete = (held & BIT(a) -> SUMMARY(a).obsolete & held : 0);
        SUMMARY(a).relies_on = (held & BIT(a) -> SUMMARY(a).relies_on : 0);
        SUMMARY(a).floors = (held & BIT(a) -> SUMMARY(a).floors : 0);
        SUMMARY(a).follows = (held & BIT(a) -> SUMMARY(a).follows & held : 0)
    }
#endif
    skip
}

inline finish_step()
{
    react(actor);
    forget_what_cannot_matter();
    sort_nodes();
    held = 0;
    in_transfer = 0;
    for (member : 0 .. NODES - 1) {
        find_wanted(member);
        held = held | nodes[member].table
    }
    for (member : 0 .. NODES - 1) {
        in_transfer = in_transfer | held & wanted[member]
    }
    choices = 0
}

#define MAY_RESTART (restart_count < RESTARTS)
#define MAY_RECEIVE(n) (wanted[n] & made)

active proctype cluster()
{
    atomic {
#if defined(SECOND_KEY)
        second_key = 3 * WIDEN(SECOND_KEY);
#elif KEYS == 2
        /* The keys are alike, so the lowest rank has the first. */
        select (chosen : 1 .. BIT(WRITES - 1) - 1);
        second_key = 3 * WIDEN(chosen << 1);
#endif
        d_step {
            chosen = 0;
            for (a : 0 .. NODES - 1) {
                names[a] = a;
                wanted[a] = ~0
            }
            skip
        }
    }
    do
    :: d_step { check_properties(); skip }
    :: atomic {
        select (actor : 0 .. NODES - 1);
        if
        :: FREE_RANKS(actor) ->
            choices = FREE_RANKS(actor);
            choose();
            d_step { write(actor, chosen); skip }
        :: MAY_RECEIVE(actor) ->
            d_step { find_deliveries(actor) }
            if
            :: choices != 0 -> choose(); d_step { deliver(actor, chosen); skip }
            :: else -> goto no_step
            fi
        :: PURGEABLE(actor) ->
            choices = PURGEABLE(actor);
            choose();
            d_step { TELL(actor, "purges", BIT(chosen)); purge(actor, BIT(chosen)) }
        :: d_step { duties[actor] && MAY_DO_DUTY(actor) -> do_duty(actor); skip }
        :: d_step { MAY_RESTART && CRASHES -> TELL(actor, "crashes, and starts empty", 0); start_empty(actor) }
#ifdef LOSER_REPORTS
        :: d_step { nodes[actor].lost -> report_losers(actor) }
#endif
#ifdef DIRECTORIES
        :: MAY_RESTART ->
            /* A whole or partial directory. An old one can have any records that were ever published. */
#ifdef OLD_DIRECTORIES
            choices = made;
#else
            choices = nodes[actor].table;
#endif
            lose_any_records();
            d_step { start_from_directory(actor, choices) }
#endif
#ifdef REPLACEMENTS
        :: MAY_RESTART ->
            select (chosen : 0 .. NODES - 1);
            if
            :: d_step { MAY_LEAVE(actor, chosen) -> replace_in_order(actor, chosen) }
            :: else -> goto no_step
            fi
#endif
#ifdef EXPIRY
        :: SHOWN(actor) ->
            choices = SHOWN(actor);
            choose();
            d_step { expire(actor, chosen) }
#endif
        :: else -> goto no_step
        fi;
        d_step { finish_step() }
        skip;
no_step:
        actor = 0;
        chosen = 0
    }
    od
}
