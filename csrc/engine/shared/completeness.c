/* SPDX-License-Identifier: Apache-2.0 */
/* completeness.c: see completeness.h. */
#include "engine/shared/completeness.h"

#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/shared/holders.h"
#include "engine/shared/values.h"

#define RESTORED_FLAG "restored"
#define LOOK_PAUSE ENGINE_S
/* Each look sorts the table's ids, and a dead member can keep a node looking for a day. */
#define LOOK_PAUSE_US_PER_ENTRY UINT64_C(50)

bool gb_completeness_misses_member(const gb_engine *e)
{
    return e->members.member_counts[GB_STATUS_SUSPECT] > 0 ||
           e->members.member_counts[GB_STATUS_DEAD] > 0;
}

static bool is_member_restoring(const gb_engine *e)
{
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer->holds_shared && peer_is_live(peer) && !peer_is_self(e, peer) &&
            gb_values_has_flag(peer_participant(e, peer), GB_SHARED_FLAG_GROUP, RESTORED_FLAG)) {
            return true;
        }
    }
    return false;
}

bool gb_completeness_awaits_member(const gb_engine *e)
{
    const gb_shared_values *v = gb_values_of(e);
    return is_member_restoring(e) ||
           (v != NULL && v->completeness.obsolete_count > 0 && !gb_completeness_misses_member(e));
}

/* Whether this node has each write that the purging members knew, or knows that it is obsolete. */
static bool accounts_for_all(const gb_engine *e)
{
    const gb_shared_values *v = gb_values_of(e);
    gb_buf known;
    gb_id_set_init(&known, e->allocator);
    gb_purge_collect_known(e, &known);
    bool has_all = known.err == GB_OK;
    for (uint32_t i = 0; i < v->purge_count; i++) {
        for (uint32_t at = 0; has_all && at < gb_purge_record_count(v->purges[i].value); at++) {
            gb_write_id last = gb_purge_record_last_at(v->purges[i].value, at);
            const gb_id_range *range = gb_id_set_find(&known, last);
            has_all =
                (last.process & GB_PROCESS_MARKS_ALL) == 0 || (range != NULL && range->after == 0);
        }
    }
    gb_buf_deinit(&known);
    return has_all;
}

/* A link can be broken for some seconds before its peer is suspected. */
static bool has_heard_links_since(const gb_engine *e, gb_time_us since)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        if (link_is_member(link_of(node)) && link_of(node)->heard_at < since) {
            return false;
        }
    }
    return e->now >= since;
}

static gb_time_us remove_obsolete_due(gb_engine *e, gb_completeness *c, bool has_lanes)
{
    bool is_receiving = !has_lanes || gb_holders_has_new_link(e) || gb_purge_is_pulling(e);
    if (is_receiving || gb_completeness_misses_member(e) || is_member_restoring(e)) {
        c->unsettled_at = e->now;
    }
    if (is_receiving) {
        return GB_NO_TIME;
    }
    if (e->now >= c->look_at) {
        c->look_at = e->now + LOOK_PAUSE + gb_values_of(e)->table.count * LOOK_PAUSE_US_PER_ENTRY;
        /* While members publish their directories, a mark can arrive before the later write. */
        bool has_all = has_heard_links_since(e, c->unsettled_at + gb_purge_settle_time(e)) ||
                       (!is_member_restoring(e) && accounts_for_all(e));
        gb_values_remove_obsolete(e, has_all);
    }
    return c->look_at;
}

gb_time_us gb_completeness_work(gb_engine *e, bool has_lanes)
{
    gb_shared_values *v = gb_values_of(e);
    gb_completeness *c = &v->completeness;
    gb_time_us at = c->obsolete_count > 0 ? remove_obsolete_due(e, c, has_lanes) : GB_NO_TIME;
    c->is_restored = c->is_restored && !(has_lanes && gb_holders_have_all(&v->table));
    if (c->has_flag != c->is_restored &&
        gb_values_set_flag(e, GB_SHARED_FLAG_GROUP, RESTORED_FLAG, c->is_restored) != GB_OK) {
        return earlier(at, e->now + LOOK_PAUSE);
    }
    c->has_flag = c->is_restored;
    return at;
}
