/* SPDX-License-Identifier: Apache-2.0 */
/* leave_state.h: how far this node's leave has come, on each link and with each member.
 * session/leave.c drives these states. */
#ifndef GB_ENGINE_CORE_LEAVE_STATE_H
#define GB_ENGINE_CORE_LEAVE_STATE_H

#include "engine/core/base.h"
#include "platform/assert.h"

/* ---- A link ---------------------------------------------------------------------------------- */

/*     UNSENT --> SENDING --> ASKED --> ACKNOWLEDGED
 *                            ^  |           |
 *                            |  v           |
 *                          RESENDING <------+ */
typedef enum gb_leave_state {
    LEAVE_UNSENT,
    LEAVE_SENDING,      /* the leave and the last writes are on their way */
    LEAVE_ASKED,        /* a PING has followed them, so its PONG acknowledges them all */
    LEAVE_RESENDING,    /* there is more than the latest PING covers, and another must follow */
    LEAVE_ACKNOWLEDGED, /* the PONG has arrived */
} gb_leave_state;

typedef struct gb_link_leave {
    uint8_t state;             /* gb_leave_state */
    bool has_taken_over_leave; /* the peer leaves too, and this node has answered its PING */
    uint32_t ping;             /* in ASKED: the request id */
    gb_time_us began_at;       /* when this node began to wait for the acknowledgement */
    gb_time_us asked_at;       /* when the latest PING was sent */
} gb_link_leave;

static inline bool gb_leave_may_follow(gb_leave_state from, gb_leave_state to)
{
    switch (to) {
    case LEAVE_UNSENT:
        return false;
    case LEAVE_SENDING:
        return from == LEAVE_UNSENT;
    case LEAVE_ASKED:
        return from == LEAVE_SENDING || from == LEAVE_RESENDING;
    case LEAVE_RESENDING:
        return from == LEAVE_ASKED || from == LEAVE_ACKNOWLEDGED;
    case LEAVE_ACKNOWLEDGED:
        return from == LEAVE_ASKED;
    }
    return false;
}

/* The only way to change the state. The send queue needs it too, so it is here. */
static inline void gb_leave_enter(gb_link_leave *leave, gb_leave_state state)
{
    GB_ASSERT(gb_leave_may_follow((gb_leave_state)leave->state, state));
    leave->state = (uint8_t)state;
}

/* ---- A member -------------------------------------------------------------------------------- */

/* It outlasts the member's links, but not its generation.
 *
 *     AWAITED --> PASSED_OVER --> LATE --> ACKNOWLEDGED
 *        |                                     ^
 *        +-------------------------------------+ */
typedef enum gb_recipient_state {
    RECIPIENT_AWAITED,
    RECIPIENT_ACKNOWLEDGED,
    RECIPIENT_PASSED_OVER, /* it cannot be reached, so the next member takes its place on the rings
                            */
    RECIPIENT_LATE,        /* it has acknowledged after all; the next flush gives its place back */
} gb_recipient_state;

static inline bool gb_recipient_is_off_rings(gb_recipient_state state)
{
    return state == RECIPIENT_PASSED_OVER || state == RECIPIENT_LATE;
}

#endif
