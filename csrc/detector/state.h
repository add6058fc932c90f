/* SPDX-License-Identifier: Apache-2.0 */
/* state.h: what the files of the built-in detector share.
 *
 * It has the states and rules of the Swift detector in Sources/GoferBrokeMembership/PhiAccrual,
 * under the same names. docs/design/FAILURE-DETECTION.md lists the rules and differences. A failure
 * takes this path:
 *
 *   silence.c     An observer notices that a link is silent or lost.
 *   probing.c     It probes the member, and publishes a suspicion report if nothing answers.
 *   reports.c     Every node keeps the reports. One that counts makes the member suspect.
 *   component.c   Every node computes the member's observers among the members that it reaches.
 *   decision.c    A majority of the observers makes the member dead. Start reading here.
 *
 * detector.c takes the events, and actions.c hands out the actions. rounds.c runs the probes,
 * helpers.c chooses their helpers, members.c follows the cluster map, states.c changes a member's
 * state, own_loop.c keeps a paused or busy node from blaming others, and ticks.c lets a calm one
 * sleep.
 */
#ifndef GB_DETECTOR_STATE_H
#define GB_DETECTOR_STATE_H

#include <goferbroke/detector.h>

#include "detector/phi.h"
#include "detector/readings.h"
#include "platform/hash_map.h"
#include "platform/list.h"

#define GB_FD_MS UINT64_C(1000)
#define GB_FD_S UINT64_C(1000000)
/* Up to this many members all observe each other. Every detector of a cluster must agree on it. */
#define GB_FD_MESH_MAX 16
#define GB_FD_HELPERS_MAX 32
/* Twice as many as a node has neighbours in the largest mesh. */
#define GB_FD_DETOURS_MAX 32

typedef struct gb_fd_member gb_fd_member;

/* Another member's suspicion report. */
typedef struct gb_fd_report {
    struct gb_fd_report *next;
    gb_fd_member *by;
    uint64_t by_generation;
    uint64_t generation;
    uint64_t incarnation;
    gb_time_us arrived_at;
    gb_time_us vote_since; /* see gb_fd_update_votes; 0: it is no vote */
    uint8_t reason;
} gb_fd_report;

/* A new generation begins again as ALIVE. states.c asserts these transitions:
 *
 *   UNKNOWN -> ALIVE, DEAD   its member record arrives
 *   ALIVE   -> SUSPECT       a report counts                            gb_fd_review
 *   SUSPECT -> ALIVE         no report counts any more                  gb_fd_review
 *   SUSPECT -> DEAD          a proof of a crash, or a majority          proof_of_crash, decide
 *   live    -> DEAD          a newer generation answers a dial          is_superseded
 *   DEAD    -> live          a sign of life, and no majority is left    stays_dead
 *   any     -> ALIVE         a greater incarnation                      accept_refutation
 *   any     -> LEFT          the member says that it leaves
 */
typedef enum gb_fd_state {
    GB_FD_UNKNOWN, /* so far only a report names it */
    GB_FD_ALIVE,
    GB_FD_SUSPECT,
    GB_FD_DEAD,
    GB_FD_LEFT,
} gb_fd_state;

/* What this node knows of a member only while that member is suspect. */
typedef struct gb_fd_suspicion {
    gb_time_us since;
    gb_time_us final_probe_failed_at;
} gb_fd_suspicion;

typedef enum gb_fd_link_state {
    GB_FD_LINK_NONE,
    GB_FD_LINK_HUNG_UP, /* its host closed the last link, and there was no sign of life since */
    GB_FD_LINK_HEARD,
    GB_FD_LINK_SILENT, /* phi is over the threshold */
} gb_fd_link_state;

/* The other fields count only in the states HEARD and SILENT. */
typedef struct gb_fd_link {
    gb_fd_link_state state;
    bool is_assumed; /* the last sign of life was a heartbeat that the link skipped */
    bool was_late;   /* phi passed the threshold since the last heartbeat */
    bool was_late_before;
    gb_phi phi;
    gb_time_us silent_since; /* see silence_after_traffic */
    gb_time_us heartbeat_at; /* 0 if the current interval says nothing about the member's rhythm */
    uint64_t round_trip_us;  /* 0: not measured */
    gb_time_us verify_at;    /* see gb_fd_verify_address */
    uint64_t verify_pause_us;
} gb_fd_link;

/* Why a member is being probed. */
typedef enum gb_fd_cause {
    GB_FD_NO_ROUND,
    GB_FD_SILENCE,
    GB_FD_LINK_LOST,
    GB_FD_DOUBT,    /* this node observes it, and has no link that shows how it is */
    GB_FD_RECOVERY, /* this node reports it, and it may have recovered */
    GB_FD_FINAL_PROBE,
} gb_fd_cause;

/* The direct and indirect probes of one member that are under way. */
typedef struct gb_fd_round {
    gb_fd_cause cause;
    uint8_t repeats;    /* because of pauses */
    bool was_disturbed; /* this process paused during the round */
    uint32_t helpers_pending;
    gb_time_us deadline;
} gb_fd_round;

/* Actions that the host has yet to take, in this order. They are bits of the member, so the queue
 * of actions needs no memory and cannot overflow. */
#define GB_FD_OWES_RETRACT 0x01u
#define GB_FD_OWES_ACCUSE 0x02u
#define GB_FD_OWES_STATUS 0x04u
#define GB_FD_OWES_DIALS 0x08u
#define GB_FD_OWES_HELPERS 0x10u

/* Times are those of gb_detector.now; 0 means never. */
struct gb_fd_member {
    gb_list_node in_table;
    gb_list_node in_owing;
    gb_slice name; /* its bytes follow the struct */
    uint64_t generation;
    uint64_t incarnation;
    bool has_detector;
    bool is_diallable; /* this generation has answered a dial; a member behind NAT never does */
    uint8_t owes;
    gb_fd_state state;
    union {
        gb_time_us doubted_at;     /* ALIVE: when it last returned, or failed as a helper */
        gb_fd_suspicion suspicion; /* SUSPECT */
        bool is_revival_candidate; /* DEAD: there was a sign of life since the last tick */
    };

    gb_fd_link link;
    gb_time_us heard_at;        /* its last sign of life */
    gb_time_us answered_at;     /* its last answer to a probe, while that is recent */
    uint64_t answer_us;         /* how long a dial takes */
    gb_time_us neighbour_since; /* when it became a neighbour without having a link */
    gb_time_us awaited_since;   /* the later of that and heard_at, by the host's clock */
    uint8_t patience;           /* without a link, its allowed silence is doubled this many times */

    gb_fd_round round;
    uint8_t dials_owed;
    uint32_t dials_pending; /* includes those of cancelled rounds */
    uint64_t backoff_us;    /* the pause before a round that no new event calls for */
    gb_time_us backoff_until;

    gb_time_us own_vote_since; /* as gb_fd_report.vote_since */
    gb_fd_report *reports;     /* against it */
    uint32_t reports_made;     /* by it */
    uint8_t own_reason;        /* of this node's report; 0: none */

    bool is_forgotten_elsewhere;       /* see is_sole_observer */
    bool is_on_rings;                  /* valid unless gb_detector.are_rings_stale */
    bool is_in_component;              /* this and the next three: as of gb_fd_find_component */
    bool is_neighbour;                 /* this node is its neighbour among all live members */
    bool is_observed;                  /* this node is its neighbour within the component */
    bool is_doubted;                   /* this node observes it, and has a doubt to confirm */
    uint32_t positions[GB_RING_COUNT]; /* on the live rings, while the component is searched */
};

/* The helper that last reached a member. */
typedef struct gb_fd_detour {
    gb_fd_member *member;
    gb_fd_member *helper;
} gb_fd_detour;

typedef struct gb_fd_place {
    uint64_t place;
    gb_fd_member *member;
} gb_fd_place;

/* GB_RING_COUNT sorted rings of `count` places each, one after the other. */
typedef struct gb_fd_rings {
    gb_fd_place *places;
    uint32_t count;
} gb_fd_rings;

typedef struct gb_fd_group {
    gb_fd_member *members[GB_FD_MESH_MAX];
    uint32_t count;
} gb_fd_group;

/* When the host's ticks come. */
typedef struct gb_fd_ticks {
    uint64_t period_us;  /* as last asked for; 0: the host's period is not known */
    gb_time_us due_at;   /* of the next one, by the host's clock; 0: there has been none */
    bool is_period_owed; /* the host has yet to take GB_ACT_TICK */
} gb_fd_ticks;

struct gb_detector {
    const gb_allocator *allocator;
    gb_detector_options options; /* with defaults filled in */
    gb_detector_options given;   /* the same, before the cluster configuration was applied */
    double phi_limit;
    uint64_t heartbeat_us;
    uint64_t probe_us;
    uint64_t tick_us;

    gb_time_us now; /* stands still while the process is paused */
    gb_time_us host_time;
    gb_fd_ticks ticks;
    gb_time_us overloaded_until;      /* the time left is the silence that late ticks can explain */
    gb_time_us late_heartbeats_until; /* a heartbeat came late shortly before */
    gb_time_us unsettled_until;       /* a member returned, or this process paused for long */
    uint64_t slow_trip_us;            /* the slowest recent round trip on any link */
    gb_time_us slow_trip_until;
    bool needs_members;
    gb_detector_counts counts;

    uint64_t hash_seed;
    gb_hash_map by_name;
    gb_list members;
    gb_fd_member *self;
    uint32_t unknown_count;
    uint32_t report_count;
    uint32_t round_count;

    uint32_t room;         /* members that the next three have room for */
    gb_fd_rings live;      /* live members with a detector */
    gb_fd_rings component; /* those of them whose reports can reach this node */
    gb_fd_member **frontier;
    uint32_t insertion_count; /* into `live`, since the last tick or sort */
    bool are_rings_stale;
    bool is_component_stale;

    gb_list owing;
    gb_fd_member *helpers[GB_FD_HELPERS_MAX]; /* yet to be asked about `helped` */
    uint32_t helper_count;
    gb_fd_member *helped;

    gb_fd_detour detours[GB_FD_DETOURS_MAX]; /* oldest first, at most one for each member */
    uint32_t detour_count;
};

/* The first repeated probe comes before a majority can have decided, so that its reporter can
 * still retract. */
#define GB_FD_BACKOFF_MIN_US GB_FD_S

#define GB_FD_MEMBER(node) GB_CONTAINER_OF(node, gb_fd_member, in_table)

static inline uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static inline uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t gb_fd_excused_silence(const gb_detector *d)
{
    return larger(d->overloaded_until, d->now) - d->now;
}

static inline bool gb_fd_is_known(const gb_fd_member *m)
{
    return m->state != GB_FD_UNKNOWN;
}

static inline bool gb_fd_is_live(const gb_fd_member *m)
{
    return m->state == GB_FD_ALIVE || m->state == GB_FD_SUSPECT;
}

/* Whether the ticks look at this member. */
static inline bool gb_fd_is_watched(const gb_detector *d, const gb_fd_member *m)
{
    return gb_fd_is_known(m) && m != d->self && m->state != GB_FD_LEFT;
}

static inline bool gb_fd_is_linked(const gb_fd_member *m)
{
    return m->link.state == GB_FD_LINK_HEARD || m->link.state == GB_FD_LINK_SILENT;
}

/* Since its last bytes, the member has refuted this node's report or answered only a helper. */
static inline bool gb_fd_is_out_of_reach(const gb_fd_member *m)
{
    return m->patience > 0;
}

static inline bool gb_fd_contains(gb_fd_member *const *members, uint32_t count,
                                  const gb_fd_member *m)
{
    for (uint32_t i = 0; i < count; i++) {
        if (members[i] == m) {
            return true;
        }
    }
    return false;
}

static inline bool gb_fd_trusts_crashes(const gb_detector *d)
{
    return (d->options.flags & GB_DETECTOR_NO_FAST_CRASH) == 0;
}

/* ---- table.c --------------------------------------------------------------------------------- */

void gb_fd_table_init(gb_detector *d);
void gb_fd_table_deinit(gb_detector *d);
gb_fd_member *gb_fd_find(const gb_detector *d, gb_slice name);
/* Adds a member that is not known yet. NULL: out of memory. */
gb_fd_member *gb_fd_add(gb_detector *d, gb_slice name);
/* Frees a member that is not on the rings, and the reports by it and against it. */
void gb_fd_remove(gb_detector *d, gb_fd_member *m);

/* ---- actions.c ------------------------------------------------------------------------------- */

void gb_fd_owe(gb_detector *d, gb_fd_member *m, uint8_t actions);

/* ---- states.c -------------------------------------------------------------------------------- */

/* The one place where a known member's state changes. */
void gb_fd_declare(gb_detector *d, gb_fd_member *m, gb_fd_state state);

/* ---- members.c ------------------------------------------------------------------------------- */

void gb_fd_update_member(gb_detector *d, const gb_event *event);

/* ---- reports.c ------------------------------------------------------------------------------- */

void gb_fd_report_member(gb_detector *d, gb_fd_member *m, uint8_t reason);
void gb_fd_retract(gb_detector *d, gb_fd_member *m);
void gb_fd_republish_own_reports(gb_detector *d);
void gb_fd_note_report(gb_detector *d, const gb_event *event);
void gb_fd_note_retraction(gb_detector *d, const gb_event *event);
/* Returns whether the report counted. */
bool gb_fd_report_drop(gb_detector *d, gb_fd_member *m, const gb_fd_member *by);
/* The reason of the report by `by` (which may be self) if it counts, otherwise 0. */
uint8_t gb_fd_reason(const gb_detector *d, const gb_fd_member *m, const gb_fd_member *by);
/* Whether `by` has a report on `m` that counts and arrived before `time`. */
bool gb_fd_was_reported(const gb_fd_member *m, const gb_fd_member *by, gb_time_us time);
bool gb_fd_is_reported(const gb_fd_member *m);
/* Notes which reports have begun or ceased to be votes, which are reports that count and come from
 * `observers`. Returns the time of the vote that completed the majority, or 0 without one. */
gb_time_us gb_fd_update_votes(const gb_detector *d, gb_fd_member *m, const gb_fd_group *observers);
/* How many of `group` report `m` for `reason`; 0 stands for any reason. */
uint32_t gb_fd_count_votes(const gb_detector *d, const gb_fd_member *m, const gb_fd_group *group,
                           uint8_t reason);

/* ---- component.c ----------------------------------------------------------------------------- */

/* Brings the component up to date. O(n) after a change, otherwise O(1). */
void gb_fd_find_component(gb_detector *d);
/* The neighbours of `m` among all live members. */
gb_fd_group gb_fd_live_neighbours(gb_detector *d, const gb_fd_member *m);
/* Call when `m` may have come onto the live rings, or left them. */
void gb_fd_update_rings(gb_detector *d, gb_fd_member *m);
/* The members whose majority decides on `m`. Valid only in the tick that updated the component. */
gb_fd_group gb_fd_observers(const gb_detector *d, const gb_fd_member *m);

/* ---- own_loop.c ------------------------------------------------------------------------------ */

/* Advances `now` to an event's time, less any pause of this process. */
void gb_fd_discount_own_pause(gb_detector *d, gb_time_us time);
void gb_fd_note_lateness(gb_detector *d);
bool gb_fd_is_too_busy_to_report(const gb_detector *d, const gb_fd_member *m);

/* ---- ticks.c --------------------------------------------------------------------------------- */

/* Call at the end of each tick. */
void gb_fd_adapt_ticks(gb_detector *d);
/* Call for each event that may give the next tick work. */
void gb_fd_wake(gb_detector *d);

/* ---- silence.c ------------------------------------------------------------------------------- */

void gb_fd_end_silence(gb_detector *d, gb_fd_member *m);
void gb_fd_accept_sign_of_life(gb_detector *d, gb_fd_member *m);
void gb_fd_note_bytes(gb_detector *d, gb_fd_member *m);
void gb_fd_note_traffic(gb_detector *d, gb_fd_member *m);
void gb_fd_note_heartbeat(gb_detector *d, gb_fd_member *m, const gb_event *event);
void gb_fd_note_link_closed(gb_detector *d, gb_fd_member *m, uint8_t cause);
void gb_fd_forget_heartbeat_intervals(const gb_detector *d, gb_fd_member *m);
void gb_fd_watch_link(gb_detector *d, gb_fd_member *m);
bool gb_fd_falls_silent_by(const gb_detector *d, const gb_fd_member *m, gb_time_us time);
bool gb_fd_is_overdue(const gb_detector *d, const gb_fd_member *m, gb_time_us time);
void gb_fd_grow_patience(gb_fd_member *m);

/* ---- probing.c ------------------------------------------------------------------------------- */

void gb_fd_probe_if_needed(gb_detector *d, gb_fd_member *m);
/* For a member that this node observes. */
void gb_fd_confirm_at_once(gb_detector *d, gb_fd_member *m);
void gb_fd_shorten_backoff(gb_fd_member *m);
/* Whether a tick at `time` would dial the member, if nothing else changes until then. */
bool gb_fd_needs_probe_by(const gb_detector *d, const gb_fd_member *m, gb_time_us time);
void gb_fd_probe_after_lost_link(gb_detector *d, gb_fd_member *m, bool has_hung_up);
void gb_fd_plan_verification(const gb_detector *d, gb_fd_member *m);
void gb_fd_verify_address(gb_detector *d, gb_fd_member *m);
void gb_fd_note_probe_result(gb_detector *d, gb_fd_member *m, const gb_event *event);
void gb_fd_note_failed_round(gb_detector *d, gb_fd_member *m);
void gb_fd_expire_answer(gb_detector *d, gb_fd_member *m);

/* ---- rounds.c -------------------------------------------------------------------------------- */

/* Replaces a running round. Without a free place it does nothing, and a later tick tries again. */
void gb_fd_start_round(gb_detector *d, gb_fd_member *m, gb_fd_cause cause);
void gb_fd_cancel_round(gb_detector *d, gb_fd_member *m);
void gb_fd_end_overdue_round(gb_detector *d, gb_fd_member *m);
void gb_fd_dial(gb_detector *d, gb_fd_member *m, uint8_t count);
uint64_t gb_fd_dial_timeout(const gb_detector *d, const gb_fd_member *m, gb_fd_cause cause);
bool gb_fd_is_patient(const gb_fd_member *m, gb_fd_cause cause);

/* ---- helpers.c ------------------------------------------------------------------------------- */

/* Fills d->helpers for the current round of `m`. */
void gb_fd_choose_helpers(gb_detector *d, gb_fd_member *m);
void gb_fd_note_detour(gb_detector *d, gb_fd_member *m, gb_fd_member *helper);
void gb_fd_forget_detour(gb_detector *d, const gb_fd_member *m);
void gb_fd_forget_detours_of_and_through(gb_detector *d, const gb_fd_member *m);
void gb_fd_expire_detours(gb_detector *d);
void gb_fd_doubt_detours(gb_detector *d, const gb_fd_member *helper);

/* ---- decision.c ------------------------------------------------------------------------------ */

/* The decisions that do not wait for a tick: suspect, alive again, and a proved crash. */
void gb_fd_review(gb_detector *d, gb_fd_member *m);
/* The decisions that need the observers. Valid only in the tick that updated the component. */
void gb_fd_review_with_observers(gb_detector *d, gb_fd_member *m);

#endif
