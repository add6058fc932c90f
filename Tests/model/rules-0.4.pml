/* SPDX-License-Identifier: Apache-2.0 */
/* rules-0.4.pml: the rules of release 0.4, which lose values. The names are those of its C functions.
 *
 * This model must not show more than the release could do. So lanes arrive in order, clocks are right, and every wait lasts until no
 * transfer is under way. Depths are left out, because all writes are dated after the purges that their writers know. */
#include "state.pml"

#if defined(LATE_COPIES) || defined(WRONG_CLOCKS) || defined(DIRECTORIES) || defined(PARTITIONS)
#error "the model of release 0.4 has only crashes without a directory"
#endif

hidden int marked, purged_until, is_pulling;

#define NEXT_RANKS(n, key) (~UP_TO(ENTRY(n, key)) & ~nodes[n].floors)

/* The ids that the node's marks name, and the stamps up to its latest purge. A purge record has its stamp in `relies_on`. */
inline read_evidence(n)
{
    marked = 0;
    for (i : 0 .. WRITES - 1) {
        marked = marked | (nodes[n].table & BIT(FIRST_NOTE + i) -> 3 << 2 * i : 0)
    }
    purged_until = 0;
    for (i : FIRST_FULL .. RECORDS - 1) {
        purged_until = purged_until | (nodes[n].table & BIT(i) -> SUMMARY(i).relies_on : 0)
    }
}

#define MAKES_OBSOLETE(n) (nodes[n].obsolete & (purged_until | ~ALL_WRITES))

inline mark_loser(n, record)
{
    for (i : 0 .. WRITES - 1) {
        if
        :: IDS(loser) & ~nodes[n].obsolete & BIT(2 * i) ->
            SUMMARY(FIRST_NOTE + i).follows = SUMMARY(FIRST_NOTE + i).follows | ENTRY(n, KEY_OF(record));
            publish(n, FIRST_NOTE + i)
        :: else
        fi
    }
}

inline merge_write(n, record)
{
    read_evidence(n);
    entry = ENTRY(n, KEY_OF(record));
    if
    :: record & MAKES_OBSOLETE(n)
    :: else ->
        nodes[n].floors = nodes[n].floors | UP_TO(IDS(record) & TOMBSTONES);
        if
        /* The repair rule that loses the value: the mark is taken as proof that a replacement exists. */
        :: (entry & ~MAKES_OBSOLETE(n)) == 0 && (record & marked & purged_until) -> TELL(n, "refuses the marked", record)
        :: else ->
            loser = (record > entry -> entry : record);
            if
            :: record > entry -> put(n, record)
            :: else
            fi;
            note_beaten(n, loser);
            mark_loser(n, record)
        fi
    fi
}

/* Obsolete values stay for now. */
inline apply_purge(n, index)
{
    nodes[n].obsolete = nodes[n].obsolete | SUMMARY(index).obsolete;
    nodes[n].floors = nodes[n].floors | SUMMARY(index).relies_on;
    nodes[n].table = nodes[n].table | BIT(index);
    read_evidence(n);
    nodes[n].table = nodes[n].table & ~(MAKES_OBSOLETE(n) & ~VALUES)
}

/* A marked write that is still in the table stays, because its replacement has not arrived. */
inline purge(n, latest)
{
    read_evidence(n);
    found = IDS(nodes[n].table & TOMBSTONES & UP_TO(latest)) | marked & ~IDS(nodes[n].table);
    for (i : 0 .. WRITES - 1) {
        found = found | (found & BIT(2 * i) -> BIT(FIRST_NOTE + i) : 0)
    }
    SUMMARY(NEXT_FULL).obsolete = nodes[n].obsolete | found | nodes[n].table & ALL_FULL;
    SUMMARY(NEXT_FULL).relies_on = purged_until | UP_TO(latest);
    made = made | BIT(NEXT_FULL);
    TELL(n, "publishes", BIT(NEXT_FULL));
    apply_purge(n, NEXT_FULL);
    full_count++
}

/* ---- What the environment calls ---- */

/* Stands for the waits of purge.c and completeness.c. It is stricter: no transfer is under way anywhere. */
#define IS_QUIET (in_transfer == 0)
#define PURGEABLE(n) (IS_QUIET && HAS_ROOM_FOR_SUMMARY -> nodes[n].table & TOMBSTONES : 0)
#define MAY_DO_DUTY(n) (IS_QUIET && ((duties[n] & nodes[n].table) || HAS_ROOM_FOR_SUMMARY))

/* A mark is behind the replacement, for as long as the lane has that. Holders publish the other records in any order. */
#define IS_NEXT_IN_LANE(from, n, index) \
    (index < FIRST_NOTE || (SUMMARY(index).follows & nodes[from].table & wanted[n]) == 0)

/* remove_obsolete_due, or the purge that has_refused_marked starts. */
inline do_duty(n)
{
    if
    :: duties[n] & nodes[n].table ->
        TELL(n, "removes", duties[n] & nodes[n].table);
        note_beaten(n, duties[n] & nodes[n].table);
        nodes[n].table = nodes[n].table & ~duties[n]
    :: else -> purge(n, 0)
    fi
}

/* merge_write has published the mark. */
inline after_write(n, index, replaced_entry)
{
    skip
}

inline merge(n, index)
{
    if
    :: BIT(index) & ALL_WRITES -> merge_write(n, BIT(index))
    :: BIT(index) & ALL_NOTES -> publish(n, index)
    :: BIT(index) & ALL_FULL -> apply_purge(n, index)
    fi
}

inline react(n)
{
    skip
}

/* The duties are the obsolete values in the table, and the marked writes that members offer and the node refuses. */
inline find_wanted(n)
{
    read_evidence(n);
    found = 0;
    for (i : 0 .. 1) {
        entry = ENTRY(n, KEY(i));
        found = found | KEY(i) & ((entry & ~MAKES_OBSOLETE(n)) == 0 -> marked & purged_until : 0)
    }
    duties[n] = nodes[n].table & VALUES & MAKES_OBSOLETE(n);
    for (i : 0 .. NODES - 1) {
        duties[n] = duties[n] | nodes[i].table & found & ~nodes[n].obsolete
    }
    for (i : 0 .. 1) {
        found = found | KEY(i) & UP_TO(ENTRY(n, KEY(i))) & (marked | nodes[n].obsolete)
    }
    wanted[n] = ~(nodes[n].table | MAKES_OBSOLETE(n) | found)
}

#include "environment.pml"
