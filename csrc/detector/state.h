/* SPDX-License-Identifier: Apache-2.0 */
/* state.h: what the files of the built-in detector share.
 *
 * detector.c turns events into state, and state into actions. rules.c decides. observers.c computes
 * who observes whom. table.c holds the members and the suspicion reports. Calls go in that order.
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

typedef struct gb_fd_member gb_fd_member;

/* Another member's suspicion report. */
typedef struct gb_fd_report {
    struct gb_fd_report *next;
    gb_fd_member *by;
    uint64_t by_generation;
    uint64_t generation;
    uint64_t incarnation;
    gb_time_us arrived_at;
    uint8_t reason;
} gb_fd_report;

/* Why a member is being probed. */
typedef enum gb_fd_check {
    GB_FD_CHECK_NONE,
    GB_FD_CHECK_SILENT,
    GB_FD_CHECK_LINK_LOST,
    GB_FD_CHECK_OPINION, /* this node observes it, and has no link that shows how it is */
    GB_FD_CHECK_AGAIN,   /* this node has reported it, and it may be back */
    GB_FD_CHECK_FINAL,
} gb_fd_check;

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
    uint8_t status;
    uint8_t owes;
    bool is_known; /* false: so far only a report names it */
    bool has_detector;
    bool is_diallable;
    bool is_on_rings;                  /* valid unless gb_detector.are_rings_stale */
    uint32_t positions[GB_RING_COUNT]; /* on the live rings, while the component is searched */

    bool is_linked;
    bool has_hung_up; /* its host closed the last link, and nothing was heard since */
    bool is_silent;   /* phi is over the threshold */
    bool is_assumed;  /* its last sign of life was a heartbeat that the link skipped */
    bool was_late;    /* phi passed the threshold since the last heartbeat */
    bool was_late_before;
    uint8_t patience; /* without a link, its allowed silence is doubled this many times */
    gb_phi phi;
    gb_time_us heard_at;
    gb_time_us silent_from; /* phi counts from here; before heard_at if that was other traffic */
    gb_time_us heartbeat_at;
    gb_time_us reached_at;  /* by a probe */
    uint64_t round_trip_us; /* of the current link; 0: not measured */
    uint64_t answer_us;     /* how long a dial takes */

    gb_fd_check check;
    uint8_t dials_owed;
    uint8_t repeats;    /* of this check, because of pauses */
    bool was_disturbed; /* this process paused during the check */
    uint32_t dials_out; /* includes those of cancelled checks */
    uint32_t helpers_out;
    gb_time_us check_ends_at;
    gb_time_us check_after;
    uint64_t backoff_us;
    gb_time_us verify_at;
    uint64_t verify_backoff_us;

    gb_fd_report *reports; /* against it */
    uint32_t reports_made; /* by it */
    uint8_t own_reason;    /* of this node's report; 0: none */
    bool is_buried;        /* others have reaped it, so this node is its only observer */
    bool may_be_back;      /* it is dead, and there was a sign of life */
    bool is_in_component;  /* this and the next two: as of gb_fd_observers_update */
    bool is_watched;       /* this node is its neighbour among the live members */
    bool is_ours;          /* this node is its neighbour within the component */
    gb_time_us watched_since;
    gb_time_us awaited_since; /* the later of that and heard_at, by the host's clock */
    gb_time_us suspect_at;
    gb_time_us majority_at;
    gb_time_us final_failed_at;
};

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
    gb_time_us ticked_at;        /* by the host's clock */
    gb_time_us overloaded_until; /* the time left is the silence that late ticks can explain */
    gb_time_us lenient_until;    /* a heartbeat came late, so all traffic earns a whole interval */
    gb_time_us unsettled_until;  /* a member came back, or this process paused */
    uint64_t slow_trip_us;       /* the slowest recent round trip on any link */
    gb_time_us slow_trip_until;
    bool needs_members;
    gb_detector_counts counts;

    uint64_t hash_seed;
    gb_hash_map by_name;
    gb_list members;
    gb_fd_member *self;
    uint32_t unknown_count;
    uint32_t report_count;
    uint32_t check_count;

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
};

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

static inline bool gb_fd_is_live(const gb_fd_member *m)
{
    return m->is_known && m->status <= GB_STATUS_SUSPECT;
}

/* ---- table.c --------------------------------------------------------------------------------- */

void gb_fd_table_init(gb_detector *d);
void gb_fd_table_deinit(gb_detector *d);
gb_fd_member *gb_fd_find(const gb_detector *d, gb_slice name);
/* Adds a member that is not known yet. NULL: out of memory. */
gb_fd_member *gb_fd_add(gb_detector *d, gb_slice name);
/* Frees a member that is not on the rings, and the reports by it and against it. */
void gb_fd_remove(gb_detector *d, gb_fd_member *m);
void gb_fd_owe(gb_detector *d, gb_fd_member *m, uint8_t actions);
/* Stores the report of a GB_EVENT_ACCUSATION. Returns its target, or NULL if it was dropped. */
gb_fd_member *gb_fd_report_put(gb_detector *d, const gb_event *event);
/* Returns whether the report counted. */
bool gb_fd_report_drop(gb_detector *d, gb_fd_member *m, const gb_fd_member *by);
/* The reason of the report by `by` (which may be self) if it counts, otherwise 0. */
uint8_t gb_fd_reason(const gb_detector *d, const gb_fd_member *m, const gb_fd_member *by);
/* Whether `by` has a report on `m` that counts and arrived before `time`. */
bool gb_fd_was_reported(const gb_fd_member *m, const gb_fd_member *by, gb_time_us time);
bool gb_fd_is_reported(const gb_fd_member *m);

/* ---- observers.c ----------------------------------------------------------------------------- */

/* Brings the component up to date. O(n) after a change, otherwise O(1). */
void gb_fd_observers_update(gb_detector *d);
/* The neighbours of `m` among all live members. */
gb_fd_group gb_fd_neighbours(gb_detector *d, const gb_fd_member *m);
/* Call when `m` may have come onto the live rings, or left them. */
void gb_fd_rings_follow(gb_detector *d, gb_fd_member *m);
/* The members whose majority decides on `m`. Valid only in the tick that updated the component. */
gb_fd_group gb_fd_observers(const gb_detector *d, const gb_fd_member *m);
/* Fills d->helpers for the current check of `m`. */
void gb_fd_choose_helpers(gb_detector *d, gb_fd_member *m);

/* ---- rules.c --------------------------------------------------------------------------------- */

void gb_fd_declare(gb_detector *d, gb_fd_member *m, uint8_t status);
void gb_fd_retract(gb_detector *d, gb_fd_member *m);
void gb_fd_cancel_check(gb_detector *d, gb_fd_member *m);
uint64_t gb_fd_dial_timeout(const gb_detector *d, const gb_fd_member *m);
/* The decisions that do not wait for a tick: suspect, alive again, and a proven crash. */
void gb_fd_review(gb_detector *d, gb_fd_member *m);
void gb_fd_on_life(gb_detector *d, gb_fd_member *m);
void gb_fd_on_refutation(gb_detector *d, gb_fd_member *m, uint64_t incarnation);
void gb_fd_on_link_lost(gb_detector *d, gb_fd_member *m, bool has_hung_up);
void gb_fd_on_probe_result(gb_detector *d, gb_fd_member *m, const gb_event *event);
void gb_fd_on_tick(gb_detector *d);

#endif
