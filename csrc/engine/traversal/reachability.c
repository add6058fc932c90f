/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/traversal/reachability.h"

#include "codec/traversal.h"
#include "engine/membership/self.h"
#include "engine/overlay/dial.h"
#include "engine/replication/admission.h"
#include "engine/traversal/dial_back.h"

#include <string.h>

/* A node stays "behind NAT" this long after it has lost its last home. */
#define HOMELESS_MAX (60 * ENGINE_S)
/* How often a node without a home, or with only one, dials a member that could become one. */
#define FIRST_HOME_PAUSE (2 * ENGINE_S)
#define SECOND_HOME_PAUSE (60 * ENGINE_S)
/* Links often end together, and each change of the homes is an update for the whole cluster. */
#define PUBLISH_PAUSE (50 * ENGINE_MS)

/* ---- The published fact: the observed host, then the homes' names, one a line -----------------
 */

void reachability_read(const gb_engine *e, const gb_peer *peer, gb_homes *out)
{
    *out = (gb_homes){0};
    const gb_record *record =
        gb_map_get(peer_participant(e, peer), GB_LANE_MEMBERSHIP,
                   gb_slice_from_str(ENGINE_NAT_GROUP), gb_slice_from_str(ENGINE_NAT_KEY));
    gb_slice rest = record == NULL ? gb_slice_make(NULL, 0) : gb_record_value(record);
    for (uint32_t line = 0; line <= ENGINE_HOMES_MAX && rest.len > 0; line++) {
        const uint8_t *end = memchr(rest.base, '\n', rest.len);
        if (end == NULL) {
            return;
        }
        gb_slice text = gb_slice_make(rest.base, (size_t)(end - rest.base));
        rest = gb_slice_make(end + 1, rest.len - text.len - 1);
        *(line == 0 ? &out->observed : &out->names[line - 1]) = text;
        out->count = line;
    }
}

static size_t append_line(uint8_t *text, size_t size, gb_slice line)
{
    memcpy(text + size, line.base, line.len);
    text[size + line.len] = '\n';
    return size + line.len + 1;
}

static gb_err publish(gb_engine *e, gb_link *const *homes, uint32_t count)
{
    uint8_t text[sizeof e->nat.observed + (size_t)ENGINE_HOMES_MAX * (GB_NAME_SIZE_MAX + 1)];
    size_t size = append_line(text, 0, gb_slice_from_str(e->nat.observed));
    for (uint32_t i = 0; i < count; i++) {
        size = append_line(text, size, peer_name(e, homes[i]->peer));
    }
    return self_set_fact(e, gb_slice_from_str(ENGINE_NAT_GROUP), gb_slice_from_str(ENGINE_NAT_KEY),
                         gb_slice_make(text, size));
}

static bool is_hidden(const gb_engine *e)
{
    return peer_at(e, e->self->slot)->is_behind_nat;
}

/* ---- The side that cannot be dialled ----------------------------------------------------------
 */

void reachability_dial_back(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_dial_back message;
    if (gb_dial_back_decode(frame->payload, &message) != GB_OK) {
        link_fail(e, link, GB_EMALFORMED, "malformed DIAL-BACK");
        return;
    }
    if (!link->is_dialled || link->nat.route != LINK_DIRECT) {
        e->stats.frames_ignored++;
        return;
    }
    link->nat.is_unreachable = message.has_failed;
    link->nat.is_relay = message.is_relay;
    if (message.has_failed && e->nat.home_count == 0) {
        memcpy(e->nat.observed, message.observed.base, message.observed.len);
        e->nat.observed[message.observed.len] = '\0';
    } else if (!message.has_failed && link->nat.is_home) {
        e->nat.homeless_until = e->now; /* if it was the only home, there is no NAT */
    }
    engine_plan(e, JOB_NAT, e->now);
}

/* Ranks a link as a home; 0 means that it cannot be one. A member that is not behind NAT counts
 * most, then one that relays. A current home wins a tie, so that the homes rarely change. */
static uint32_t home_rank(const gb_link *link)
{
    if (!link_is_member(link) || !link->is_dialled || !link->nat.is_unreachable ||
        link->peer->link != link) {
        return 0;
    }
    return 1u + (link->peer->is_behind_nat ? 0u : 4u) + (link->nat.is_relay ? 2u : 0u) +
           (link->nat.is_home ? 1u : 0u);
}

/* Puts a link into the list of the best ones, which is sorted by rank. Returns the list's length.
 */
static uint32_t insert_home(gb_link **homes, uint32_t count, gb_link *link)
{
    for (uint32_t i = 0; i < count; i++) {
        if (home_rank(link) > home_rank(homes[i])) {
            gb_link *displaced = homes[i];
            homes[i] = link;
            link = displaced;
        }
    }
    if (count == ENGINE_HOMES_MAX) {
        return count;
    }
    homes[count] = link;
    return count + 1;
}

static uint32_t choose_homes(gb_engine *e, gb_link **homes)
{
    uint32_t count = 0;
    GB_LIST_EACH(node, &e->table.links)
    {
        if (home_rank(link_of(node)) > 0) {
            count = insert_home(homes, count, link_of(node));
        }
    }
    GB_LIST_EACH(node, &e->table.links)
    {
        link_of(node)->nat.is_home = false;
    }
    for (uint32_t i = 0; i < count; i++) {
        homes[i]->nat.is_home = true;
    }
    return count;
}

static bool lacks_direct_link(const gb_peer *peer)
{
    return peer->link == NULL || peer->link->nat.route != LINK_DIRECT;
}

bool reachability_dial_home(gb_engine *e, gb_peer *peer)
{
    return lacks_direct_link(peer) &&
           ring_dial(e, peer, peer->link == NULL ? DIAL_FOR_VISIT : DIAL_FOR_TRAVERSAL);
}

static void visit_possible_home(gb_engine *e)
{
    gb_peer *picked = NULL;
    uint32_t seen = 0;
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        gb_peer *peer = e->members.peers[slot];
        if (peer != NULL && peer->is_announced && peer->status == GB_STATUS_ALIVE &&
            !peer->is_behind_nat && lacks_direct_link(peer) && peer->dialling == NULL) {
            seen++;
            picked = gb_rng_below(&e->rng, seen) == 0 ? peer : picked;
        }
    }
    if (picked != NULL) {
        (void)reachability_dial_home(e, picked);
    }
}

static gb_time_us keep_homes(gb_engine *e)
{
    gb_link *homes[ENGINE_HOMES_MAX];
    uint32_t count = choose_homes(e, homes);
    if (count == 0 && e->nat.home_count > 0 && e->nat.homeless_until == GB_NO_TIME) {
        e->nat.homeless_until = e->now + HOMELESS_MAX;
        e->nat.seek_at = e->now;
    }
    e->nat.homeless_until = count > 0 ? GB_NO_TIME : e->nat.homeless_until;
    e->nat.home_count = count;
    if (count == 0 && !is_hidden(e)) {
        return GB_NO_TIME;
    }
    if (e->now < e->nat.publish_at) {
        return e->nat.publish_at;
    }
    uint64_t change_no = gb_map_change_no(e->map);
    gb_err err = e->now >= e->nat.homeless_until
                     ? self_delete(e, GB_LANE_MEMBERSHIP, gb_slice_from_str(ENGINE_NAT_GROUP),
                                   gb_slice_from_str(ENGINE_NAT_KEY))
                     : publish(e, homes, count);
    if (err != GB_OK) {
        return e->now + ENGINE_S;
    }
    if (gb_map_change_no(e->map) != change_no) {
        e->nat.publish_at = e->now + PUBLISH_PAUSE;
    }
    if (count == ENGINE_HOMES_MAX || !is_hidden(e)) {
        return GB_NO_TIME;
    }
    if (e->now >= e->nat.seek_at) {
        e->nat.seek_at = e->now + (count == 0 ? FIRST_HOME_PAUSE : SECOND_HOME_PAUSE);
        visit_possible_home(e);
    }
    return earlier(e->nat.seek_at, e->nat.homeless_until);
}

gb_time_us reachability_due(gb_engine *e)
{
    gb_time_us next = keep_homes(e);
    return earlier(next, gb_dial_backs_due(e));
}
