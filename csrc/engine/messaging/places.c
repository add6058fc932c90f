/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/messaging/places.h"

#include "platform/alloc.h"
#include "platform/assert.h"

#define OVERDUE_AGE (250 * ENGINE_MS)
#define LOOK_PAUSE (10 * ENGINE_MS)
/* Payloads of all overdue calls. One member can hold twice its share: the calls that still had
 * places when the share became full. */
#define OVERDUE_BYTES_MAX (4 * GB_CALL_BYTES_MAX)

/* The overdue calls that wait for one member. */
typedef struct gb_share {
    uint32_t count;
    size_t bytes;
} gb_share;

bool places_refuse(const gb_engine *e, const gb_target *target)
{
    const gb_messaging *m = e->calls.state;
    if (target->generation == 0 || target->slot >= m->share_count) {
        return false;
    }
    const gb_share *share = &m->shares[target->slot];
    return share->count >= GB_CALLS_MAX || share->bytes >= GB_CALL_BYTES_MAX;
}

bool places_refuse_all(const gb_engine *e, const gb_outbound *call)
{
    uint32_t refused_count = 0;
    for (uint32_t i = 0; i < call->target_count; i++) {
        if (places_refuse(e, &call->targets[i])) {
            refused_count++;
        } else if (call->targets[i].slot != e->self->slot) {
            return false;
        }
    }
    return refused_count > 0;
}

void places_release_target(gb_engine *e, const gb_outbound *call, const gb_target *target)
{
    gb_messaging *m = e->calls.state;
    if (call->place == PLACE_OVERDUE) {
        GB_ASSERT(target->slot < m->share_count && m->shares[target->slot].count > 0);
        m->shares[target->slot].count--;
        m->shares[target->slot].bytes -= call->payload->size;
    }
}

void places_release(gb_engine *e, const gb_outbound *call)
{
    gb_messaging *m = e->calls.state;
    GB_ASSERT(m->place_counts[call->place] > 0);
    m->place_counts[call->place]--;
    if (call->place == PLACE_OVERDUE) {
        m->overdue_bytes -= call->payload->size;
    }
}

/* Gives every slot a share. false: no memory. */
static bool ensure_shares(gb_engine *e)
{
    gb_messaging *m = e->calls.state;
    uint32_t count = e->members.peer_count;
    if (count <= m->share_count) {
        return true;
    }
    gb_share *shares = gb_realloc_array(e->allocator, m->shares, count, sizeof *shares);
    if (shares == NULL) {
        return false;
    }
    memset(shares + m->share_count, 0, (count - m->share_count) * sizeof *shares);
    m->shares = shares;
    m->share_count = count;
    return true;
}

static bool can_become_overdue(const gb_engine *e, const gb_outbound *call)
{
    const gb_messaging *m = e->calls.state;
    bool waits_for_members = call->open_count > 0 && !call->is_paced;
    return call->place == PLACE_HOST && waits_for_members &&
           m->place_counts[PLACE_OVERDUE] < GB_CALLS_OVERDUE_MAX &&
           m->overdue_bytes + call->payload->size <= OVERDUE_BYTES_MAX;
}

static void make_overdue(gb_engine *e, gb_outbound *call)
{
    gb_messaging *m = e->calls.state;
    places_release(e, call);
    call->place = PLACE_OVERDUE;
    m->place_counts[PLACE_OVERDUE]++;
    m->overdue_total++;
    m->overdue_bytes += call->payload->size;
    blob_exempt(e, call->payload);
    for (uint32_t i = 0; i < call->target_count; i++) {
        const gb_target *target = &call->targets[i];
        if (target->is_open) {
            GB_ASSERT(target->slot < m->share_count);
            m->shares[target->slot].count++;
            m->shares[target->slot].bytes += call->payload->size;
        }
    }
}

static bool are_places_short(const gb_messaging *m)
{
    return m->place_counts[PLACE_HOST] >= GB_CALLS_MAX / 2 ||
           (m->place_counts[PLACE_HOST] > 0 && m->blob_bytes >= GB_CALL_BYTES_MAX / 2);
}

void places_work(gb_engine *e)
{
    gb_messaging *m = e->calls.state;
    if (!are_places_short(m)) {
        return;
    }
    if (e->now >= m->overdue_look_at && ensure_shares(e)) {
        m->overdue_look_at = e->now + OVERDUE_AGE;
        GB_LIST_EACH(node, &m->open)
        {
            gb_outbound *call = GB_CONTAINER_OF(node, gb_outbound, node);
            gb_time_us overdue_at = call->started_at + OVERDUE_AGE;
            if (e->now < overdue_at) {
                m->overdue_look_at = overdue_at + LOOK_PAUSE;
                break; /* the others are younger */
            }
            if (can_become_overdue(e, call)) {
                make_overdue(e, call);
            }
        }
    }
    messaging_wake_at(e, m->overdue_look_at > e->now ? m->overdue_look_at : e->now + ENGINE_RETRY);
}
