/* SPDX-License-Identifier: Apache-2.0 */
/* link.c: the state of one connection, and the operations that need no other module. */
#include "engine/core/link.h"

#include "engine/core/context.h"
#include "codec/traversal.h"
#include "engine/core/effects.h"
#include "platform/utf8.h"
#include "engine/core/peer.h"
#include "platform/assert.h"
#include "platform/list.h"

#include <string.h>

uint32_t index_place(const gb_engine *e, uint64_t id)
{
    uint32_t low = 0;
    uint32_t high = e->table.link_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (e->table.link_index[middle].id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

gb_link *link_find(const gb_engine *e, uint64_t id)
{
    uint32_t place = index_place(e, id);
    return place < e->table.link_count && e->table.link_index[place].id == id
               ? e->table.link_index[place].link
               : NULL;
}

bool engine_is_cut_off(const gb_engine *e, const gb_link *without)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link != without && link_is_member(link) && link->peer != NULL &&
            peer_is_live(link->peer) && link->peer->accuser_count == 0) {
            return false;
        }
    }
    return true;
}

void link_doom(gb_link *link, uint8_t cause)
{
    link->is_doomed = true;
    link->doom_cause = cause;
    link->engine->table.has_doomed = true;
    link_touch(link);
}

bool link_tell_close(gb_engine *e, gb_link *link)
{
    if (link->is_gone) {
        return true;
    }
    if ((link->out.len > 0 && !effect_send(e, link)) || !effect_close(e, link->id)) {
        return false;
    }
    link->is_gone = true;
    return true;
}

/* Correct members also send ERROR: for a lack of room, and to refuse a handshake after WELCOME. */
static bool is_violation(gb_err code)
{
    bool is_rejection = code <= GB_EREJECTED_CLUSTER && code >= GB_EREJECTED_NETWORK;
    return code != GB_OK && code != GB_ENOMEM && code != GB_EFULL && !is_rejection;
}

/* Only a member's link has a peer, so a port scanner or a client is never noted. */
static void note_error(gb_engine *e, const gb_link *link, gb_error_finder finder,
                       const gb_notice *notice)
{
    if (link->peer == NULL || !is_violation((gb_err)notice->code)) {
        return;
    }
    gb_protocol_error *error = &e->protocol_error;
    *error = (gb_protocol_error){
        .code = (gb_err)notice->code,
        .finder = finder,
        .frame_type = finder == GB_FOUND_BY_THIS_NODE ? link->frame_type : 0,
    };
    gb_slice name = peer_name(e, link->peer);
    GB_ASSERT(name.len < sizeof error->peer && notice->text.len < sizeof error->text);
    memcpy(error->peer, name.base, name.len);
    /* A peer's text reaches logs and terminals. */
    for (size_t i = 0; i < notice->text.len; i++) {
        uint8_t byte = notice->text.base[i];
        error->text[i] = (char)(byte >= ' ' && byte <= '~' ? byte : '?');
    }
}

void gb_link_receive_error(gb_engine *e, gb_link *link, gb_slice payload)
{
    gb_notice notice;
    if (gb_notice_decode(payload, &notice) == GB_OK) {
        note_error(e, link, GB_FOUND_BY_PEER, &notice);
    } else {
        notice = (gb_notice){.code = GB_EMALFORMED, .text = gb_slice_from_str("malformed ERROR")};
        note_error(e, link, GB_FOUND_BY_THIS_NODE, &notice);
    }
    link_doom(link, GB_CLOSE_PROTOCOL);
}

void link_fail(gb_engine *e, gb_link *link, gb_err code, const char *text)
{
    e->stats.protocol_errors += link->role == GB_ROLE_CLIENT ? 0 : 1;
    gb_notice notice = {.code = code, .text = gb_slice_from_str(text)};
    (void)gb_notice_encode(&link->out, GB_FRAME_ERROR, 0, &notice);
    note_error(e, link, GB_FOUND_BY_THIS_NODE, &notice);
    link_doom(link, code == GB_ENOMEM ? GB_CLOSE_BY_US : GB_CLOSE_PROTOCOL);
    if (code == GB_ENOMEM) {
        gb_event event = event_make(e, GB_EVENT_LIMIT);
        event.code = code;
        event.text = gb_slice_from_str("closed a connection for lack of memory");
        effect_notify(e, &event);
    }
}

bool link_encoded(gb_engine *e, gb_link *link, gb_err err)
{
    if (err == GB_OK) {
        e->stats.frames_sent += link->role == GB_ROLE_CLIENT ? 0 : 1;
        link_touch(link);
        return true;
    }
    /* GB_ENOMEM, or a message of ours over its bound, which must not happen. */
    GB_ASSERT(err == GB_ENOMEM);
    link_doom(link, GB_CLOSE_BY_US);
    return false;
}

void effect_dial(gb_engine *e, gb_link *link)
{
    gb_queued_effect *effect = effect_add(e);
    if (effect == NULL) {
        link->is_gone = true; /* the driver never hears of it */
        link_doom(link, GB_CLOSE_BY_US);
        return;
    }
    effect->kind = GB_EFFECT_DIAL;
    effect->link = link->id;
    e->stats.dials++;
    e->dials_by_reason[link->dial.reason]++;
}

bool effect_send(gb_engine *e, gb_link *link)
{
    gb_queued_effect *effect = effect_add(e);
    if (effect == NULL) {
        return false; /* the next flush tries again */
    }
    effect->kind = GB_EFFECT_SEND;
    effect->link = link->id;
    effect->buffer = link->out;
    if (link->queued == 0) {
        link->sending.drained = 0;
        link->sending.drained_since = e->now;
    }
    link->queued += link->out.len;
    e->rounds.busy_at = link->out.len > ENGINE_BUSY_BYTES ? e->now : e->rounds.busy_at;
    /* A buffer grows by doubling, so half the size is enough to outgrow a quiet node's pool. */
    if (link->out.len > ENGINE_QUIET_KEPT / 2) {
        e->output.bulk_at = e->now;
        e->output.bulk_bytes += link->out.len;
    }
    e->stats.bytes_sent += link->role == GB_ROLE_CLIENT ? 0 : link->out.len;
    if (e->output.spare_count > 0) {
        e->output.spare_count--;
        link->out = e->output.spare[e->output.spare_count];
    } else {
        gb_out_init(&link->out, e->allocator);
    }
    return true;
}

gb_slice link_observed_host(const gb_link *link)
{
    const char *text = link->handshake.remote_host == NULL ? "" : link->handshake.remote_host;
    /* A dual-stack listener sees IPv4 callers at mapped addresses. */
    gb_slice host = gb_slice_from_str(text);
    gb_slice mapped = gb_slice_from_str("::ffff:");
    if (host.len > mapped.len && gb_slice_equal(gb_slice_make(host.base, mapped.len), mapped)) {
        host = gb_slice_make(host.base + mapped.len, host.len - mapped.len);
    }
    bool is_valid = host.len <= GB_NUMERIC_HOST_SIZE_MAX && gb_name_validate(host) == GB_OK;
    return is_valid ? host : gb_slice_from_str("");
}
