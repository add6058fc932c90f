/* SPDX-License-Identifier: Apache-2.0 */
/* gone.c: finds withdrawals in the members' records, also of instances that were never listed here.
 */
#include "engine/catalog/service_tags.h"
#include "engine/catalog/state.h"
#include "engine/core/peer.h"
#include "state/lane.h"

#define GONE_MAX 4096
/* Of each lane. The system lane can also have very many shared values. */
#define GONE_RECORDS_MAX 256

typedef struct gone_search {
    gb_gone_visitor *visit;
    void *user;
    gb_slice member;
    uint32_t count;
} gone_search;

static void show_gone(gone_search *search, gb_slice id)
{
    if (search->count < GONE_MAX) {
        search->count++;
        search->visit(search->user, search->member, id);
    }
}

static void show_withdrawals(gone_search *search, const gb_participant *p, gb_lane lane)
{
    const gb_record *r = gb_map_lane(p, lane)->newest;
    for (int i = 0; r != NULL && i < GONE_RECORDS_MAX; i++, r = r->older) {
        gb_slice key = gb_record_key(r);
        if (!gb_record_is_tombstone(r) || key.len == 0 || key.len > GB_INSTANCE_ID_SIZE_MAX) {
            continue;
        }
        gb_service_name name;
        if (gb_slice_equal(gb_record_group(r), gb_slice_from_str(GB_GROUP_INSTANCES))) {
            show_gone(search, key);
        } else if (gb_service_of_tag(r, &name) &&
                   gb_service_tag_is_deleted(p, gb_service_name_text(&name))) {
            show_gone(search, gb_service_name_text(&name));
        }
    }
}

void gb_catalog_visit_gone(const gb_engine *e, gb_gone_visitor *visit, void *user)
{
    gone_search search = {.visit = visit, .user = user};
    for (uint32_t slot = 0; slot < e->members.peer_count && search.count < GONE_MAX; slot++) {
        const gb_peer *peer = peer_at(e, slot);
        if (peer == NULL || !peer->is_announced) {
            continue;
        }
        const gb_participant *p = peer_participant(e, peer);
        const gb_record *restart = gb_catalog_fact(p, GB_CATALOG_RESTART);
        search.member = peer_name(e, peer);
        if (peer->status == GB_STATUS_LEFT &&
            (restart == NULL || gb_record_is_tombstone(restart))) {
            show_gone(&search, gb_slice_from_str(""));
        } else {
            show_withdrawals(&search, p, GB_LANE_SYSTEM);
            show_withdrawals(&search, p, GB_LANE_MEMBERSHIP);
        }
    }
}

uint64_t gb_catalog_time_since_departure(const gb_engine *e, gb_time_us now, gb_slice member)
{
    const gb_participant *p = gb_map_find(e->map, member);
    const gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
    return peer == NULL || peer->departed_at == GB_NO_TIME ? 0 : now - peer->departed_at;
}
