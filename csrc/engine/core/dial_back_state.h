/* SPDX-License-Identifier: Apache-2.0 */
/* dial_back_state.h: the states of one link's dial back. Only traversal/dial_back.c changes them.
 */
#ifndef GB_ENGINE_CORE_DIAL_BACK_STATE_H
#define GB_ENGINE_CORE_DIAL_BACK_STATE_H

#include "engine/core/base.h"

/* How far the node that accepted the link is in finding out whether its peer can be dialled. */
typedef enum gb_dial_back_state {
    DIAL_BACK_OFF,        /* the peer has answered a dial, or gets no report on this link */
    DIAL_BACK_FIRST,      /* the first dial is delayed or under way */
    DIAL_BACK_WAITING,    /* no dial has been answered; another begins at `due_at` */
    DIAL_BACK_REDIALLING, /* that dial has failed, unless the peer answers it by `due_at` */
} gb_dial_back_state;

typedef struct gb_link_dial_back {
    gb_dial_back_state state;
    bool is_first_dial_delayed; /* in any state, because the detector needs that dial too */
    bool has_reported_failure;  /* the latest DIAL-BACK frame to the peer said so */
    uint16_t pause_s;           /* after the next failure */
    gb_time_us due_at;          /* when the state ends; not in OFF */
} gb_link_dial_back;

#endif
