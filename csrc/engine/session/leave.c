/* SPDX-License-Identifier: Apache-2.0 */
/* leave.c: leaving the cluster and waiting for acknowledgements. */
#include "engine/session/leave.h"

#include "engine/core/context.h"
#include "engine/core/effects.h"
#include "engine/core/link.h"
#include "engine/core/peer_versions.h"
#include "engine/session/lifecycle.h"
#include "platform/list.h"

void join_leave_ping(gb_engine *e, gb_link *link)
{
    /* Behind all that we have to say: it ends with us. */
    const gb_know *know = know_find(link, e->self->slot);
    bool is_told = link->leave.leave_told && (know == NULL || know->queued == 0);
    if (is_told && link->leave.leave_ping == 0 && !e->own.is_publish_due) {
        link->leave.leave_ping = engine_request_no(e);
        (void)link_encoded(e, link,
                           gb_empty_encode(&link->out, GB_FRAME_PING, link->leave.leave_ping));
    }
}

void join_leave_check(gb_engine *e)
{
    if (!e->is_leaving || e->is_stopped) {
        return;
    }
    uint32_t links = 0;
    uint32_t acknowledged = 0;
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link_is_member(link)) {
            links++;
            acknowledged += link->leave.is_leave_acknowledged ? 1 : 0;
        }
    }
    uint32_t enough = links < 2 ? links : 2;
    if (acknowledged < enough && e->now < e->leave_deadline) {
        return;
    }
    gb_event event = event_make(e, GB_EVENT_LEFT);
    event.count = acknowledged;
    const uint32_t *counts = e->members.member_counts;
    if (!e->is_leave_delivered && counts[GB_STATUS_ALIVE] + counts[GB_STATUS_SUSPECT] > 0) {
        event.flags = GB_LEFT_UNDELIVERED;
    }
    effect_notify(e, &event);
    engine_stop(e);
}
