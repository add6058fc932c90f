/* SPDX-License-Identifier: Apache-2.0 */
/* continuity_state.h: the state of session/continuity.c, which lower folders read. */
#ifndef GB_ENGINE_CORE_CONTINUITY_STATE_H
#define GB_ENGINE_CORE_CONTINUITY_STATE_H

#include "engine/core/base.h"

/* In GB_GROUP_SHARED; see gb_reissue_mark. */
#define ENGINE_MARKER_KEY "timeline"

typedef enum gb_link_check {
    CHECK_OPEN,      /* it waits for the first exchange, and for an older link to vouch for it */
    CHECK_COMPARING, /* the peer sends its copy of this node's lanes */
    CHECK_COMPARED,
    CHECK_VOUCHED,
} gb_link_check;

/* In `compared_lanes`: the peer was asked for its writes with this node's ids. */
#define COMPARED_IDS GB_LANE_BIT(GB_LANE_COUNT)

typedef struct gb_link_continuity {
    gb_link_check check;
    uint8_t compared_lanes; /* whose comparison is under way */
    uint8_t held_lanes;     /* own lanes that were to be sent, and wait for the check */
    uint8_t held_pulls;     /* those of them that the peer has pulled */
    bool is_ahead;          /* the peer has stated an own version that this process lacks */
    bool is_sample;         /* one frame of each lane is enough, unless it differs */
    bool is_inconclusive;   /* the peer may have ids of another timeline, and cannot show it */
    uint32_t ping;          /* the latest confirming PING that was sent on it */
    gb_time_us until;       /* when a comparison has stalled */
    uint64_t compared_to[GB_LANE_COUNT];
} gb_link_continuity;

typedef enum gb_timeline {
    TIMELINE_STEADY,
    TIMELINE_FORKED,     /* a peer has own changes that this process has not made */
    TIMELINE_RECOVERING, /* the writes of an abandoned timeline may still be arriving */
} gb_timeline;

typedef struct gb_continuity {
    gb_timeline timeline;
    uint64_t generation; /* to which the versions below belong */
    /* Own versions from before a PING that was answered, so no other timeline branches below. */
    uint64_t confirmed[GB_LANE_COUNT];
    gb_time_us confirmed_at;              /* when that PING was sent; 0: none was answered */
    uint64_t before_break[GB_LANE_COUNT]; /* `confirmed`, when no link last vouched for a new one */

    uint32_t ping; /* the request id of the unanswered PING; 0: none */
    uint64_t asked[GB_LANE_COUNT];
    gb_time_us asked_at;

    /* A link that closed during its check may have brought summaries. None is reviewed until
     * another link is checked, or until this time. */
    gb_time_us unchecked_until;

    /* TIMELINE_FORKED: versions of the other timeline's user lane. */
    uint64_t adopted_to;          /* how far the links that closed during the adoption had come */
    uint64_t adopt_until;         /* how much their peers had */
    uint64_t finished_at_version; /* the greatest at which an adoption has ended */
    gb_time_us adopt_by;          /* the end of the wait for another link */

    bool has_open_checks;     /* some link's check may be unfinished */
    bool is_dirty;            /* a check that has waited in this flush may be able to go on */
    bool is_in_doubt;         /* the process may have gone back in time, or has */
    bool has_unconfirmed_ids; /* see shared/reissue.h */
    bool has_forked;          /* TIMELINE_RECOVERING follows TIMELINE_FORKED */
    bool is_reissuing;
    bool is_store_outdated; /* see gb_engine_take_rewrite */
    uint32_t edition;       /* grows when own writes have got other versions or stamps */
} gb_continuity;

#endif
