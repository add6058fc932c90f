/* SPDX-License-Identifier: Apache-2.0 */
/* probe.c: is (name, generation) there? Success is its own WELCOME or PONG, never a mere connect: a
 * stopped process still accepts, and a dial can meet another process. */
#include "engine/membership/probe.h"

#include "engine/core/addresses.h"
#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/effects.h"
#include "engine/core/link.h"
#include "engine/core/link_table.h"
#include "engine/core/peer.h"
#include "engine/core/reserved.h"
#include "engine/core/upcalls.h"
#include "engine/membership/probe_op.h"
#include "engine/overlay/dial.h"
#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/limits.h"
#include "platform/list.h"
#include "state/map.h"

#include <string.h>

/* A process that is being torn down accepts until its listener goes: a probe whose connection ends
 * without a word is dialled again after this, so often. */
#define ENGINE_PROBE_REDIAL_PAUSE (20 * ENGINE_MS)
#define ENGINE_PROBE_REDIALS_MAX 9u
/* How long a lost SYN counts as a sign of packet loss. */
#define ENGINE_PROBE_LOSS_MEMORY (60 * ENGINE_S)

typedef struct gb_probe_refusal {
    uint8_t reason;
    size_t text_size;
    uint8_t text[];
} gb_probe_refusal;

static gb_probe_op *op_find(gb_engine *e, uint64_t no)
{
    GB_LIST_EACH(node, &e->probing.probes)
    {
        if (op_of(node)->no == no) {
            return op_of(node);
        }
    }
    return NULL;
}

gb_probe_op *gb_probe_op_open(gb_engine *e, gb_probe_kind kind, gb_slice name, uint64_t generation)
{
    if (e->probing.probe_count >= GB_PROBES_MAX || name.len > GB_NAME_SIZE_MAX) {
        return NULL;
    }
    gb_probe_op *op = gb_alloc_zeroed(e->allocator, sizeof *op);
    if (op == NULL) {
        return NULL;
    }
    e->probing.probe_no++;
    op->no = e->probing.probe_no;
    op->kind = kind;
    op->generation = generation;
    op->is_refused_only = true;
    op->redials_left = ENGINE_PROBE_REDIALS_MAX;
    op->redial_at = GB_NO_TIME;
    op->timeout_us = e->settings.probe_timeout_us;
    op->name_size = (uint8_t)name.len;
    memcpy(op->name, name.base, name.len);
    gb_list_push_back(&e->probing.probes, &op->node);
    e->probing.probe_count++;
    e->stats.probes++;
    return op;
}

static void op_free(gb_engine *e, gb_probe_op *op)
{
    gb_list_remove(&op->node);
    gb_free(e->allocator, op->refusal);
    gb_free(e->allocator, op);
}

static void op_leave_asker(gb_engine *e, const gb_probe_op *op)
{
    gb_link *asker = op->kind == PROBE_FOR_PEER ? link_find(e, op->link) : NULL;
    if (asker != NULL) {
        GB_ASSERT(asker->asked_probe_count > 0);
        asker->asked_probe_count--;
    }
}

static void op_close(gb_engine *e, gb_probe_op *op)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link->purpose == PURPOSE_PROBE && link->dial.probe_no == op->no) {
            link->purpose = PURPOSE_ACCEPTED; /* its end is nobody's news */
            if (link->state != LINK_CLOSING) {
                link_doom(link, GB_CLOSE_BY_US);
            }
        }
    }
    op_leave_asker(e, op);
    e->probing.probe_count--;
    op_free(e, op);
}

void probe_deinit(gb_engine *e)
{
    GB_LIST_EACH_SAFE(node, next, &e->probing.probes)
    {
        op_free(e, op_of(node));
    }
    e->probing.probe_count = 0;
}

/* ---- Results
 * ----------------------------------------------------------------------------------------- */

/* A probe that could not even begin. */
void gb_probe_tell_unreachable(gb_engine *e, gb_slice name, uint64_t generation, gb_slice helper)
{
    gb_event event = event_make(e, GB_EVENT_PROBE_RESULT);
    event.name = name;
    event.generation = generation;
    event.accuser = helper;
    event.outcome = GB_PROBE_UNREACHABLE;
    effect_notify(e, &event);
}

/* The member that is probed, if this node knows that generation of it. */
static gb_peer *op_peer(const gb_engine *e, const gb_probe_op *op)
{
    gb_participant *p = gb_map_find(e->map, op_name(op));
    gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
    return peer != NULL && peer->generation == op->generation ? peer : NULL;
}

/* Of several addresses, one that never answered may lead to another host. */
static bool is_at_own_address(const gb_engine *e, const gb_probe_op *op, const gb_link *link)
{
    const gb_peer *peer = op_peer(e, op);
    uint8_t place = peer == NULL ? 0 : peer_dialled_address(e, peer, link);
    return place != 0 && (peer->address_count == 1 || place == peer->answered_at);
}

/* Whether a dial of the probe has connected and still waits for its answer. */
static bool op_awaits_answer(const gb_engine *e, const gb_probe_op *op)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link->purpose == PURPOSE_PROBE && link->dial.probe_no == op->no &&
            (link->dial.is_reached || link->state == LINK_HELLO_SENT) &&
            link->state != LINK_CLOSING && (op->is_reserved || is_at_own_address(e, op, link))) {
            return true;
        }
    }
    return false;
}

static void tell_detector(gb_engine *e, const gb_probe_op *op, uint8_t outcome, uint64_t newer)
{
    bool is_for_host = op->kind == PROBE_FOR_HOST;
    if (!e->has_detector && !is_for_host) {
        return;
    }
    gb_event event = event_make(e, is_for_host ? GB_EVENT_DIAL_RESULT : GB_EVENT_PROBE_RESULT);
    event.name = op_name(op);
    event.generation = op->generation;
    event.outcome = outcome;
    event.newer_generation = newer;
    event.flags = op->is_reserved ? GB_EVENT_IS_RESERVED : 0;
    if (outcome == GB_PROBE_ANSWERED && op->has_dialled) {
        event.duration_us = e->now - op->begun_at;
    }
    if (outcome == GB_PROBE_UNREACHABLE && op->is_reserved && op_awaits_answer(e, op)) {
        event.cause = GB_CLOSE_TIMED_OUT;
    }
    if (outcome == GB_PROBE_UNREACHABLE && op->refusal != NULL) {
        event.code = GB_ETLS;
        event.reason = op->refusal->reason;
        event.text = gb_slice_make(op->refusal->text, op->refusal->text_size);
    }
    if (op->kind == PROBE_REMOTE) {
        const gb_peer *helper = peer_at(e, op->helper_slot);
        if (helper == NULL || helper->generation != op->helper_generation) {
            return; /* its word would be taken for ours */
        }
        event.accuser = peer_name(e, helper);
    }
    effect_notify(e, &event);
}

void gb_probe_tell_asker(gb_engine *e, gb_link *link, uint32_t request_id, uint8_t outcome,
                         uint64_t newer)
{
    gb_probe_result result = {.outcome = outcome, .generation = newer};
    (void)link_encoded(e, link, gb_probe_result_encode(&link->out, request_id, &result));
}

/* Only the word of whom we asked counts: that nothing came from there says nothing about us. */
static void self_result(gb_engine *e, uint64_t generation, uint8_t outcome, bool is_answer)
{
    if (!is_answer || generation != e->own.conflict_generation) {
        return; /* engine_settle asks again */
    }
    if (generation < e->self->generation) {
        return; /* a REJECT was faster, so the newer generation may be this node's own */
    }
    if (outcome == GB_PROBE_ANSWERED || outcome == GB_PROBE_NEWER_GENERATION) {
        gb_event event = event_make(e, GB_EVENT_REPLACED);
        event.text = gb_slice_from_str("a newer process with the same name has joined the cluster");
        effect_notify(e, &event);
        e->is_stopping = true;
        return;
    }
    engine_want_generation(e, generation + 1);
}

/* It runs. If it is accused, nothing but an exchange tells it so, that it can refute; if we are cut
 * off, after a split say, nothing but an exchange tells us what is said of the others, and them of
 * us: a node that nobody can dial would wait for that until its own side has buried it. */
static void visit_who_answered(gb_engine *e, gb_peer *peer)
{
    bool is_dead = peer->status == GB_STATUS_DEAD;
    /* A firewall may have forgotten the connection. The new one takes its place. */
    bool is_mute = peer->link != NULL && e->now > link_silent_since(peer->link) +
                                                      e->settings.heartbeat_interval_us + ENGINE_S;
    if (!e->join.is_joined || e->is_leaving || (peer->link != NULL && !is_mute) ||
        peer->dialling != NULL ||
        !(is_mute || is_dead || peer->accuser_count > 0 || engine_is_cut_off(e, NULL))) {
        return;
    }
    (void)ring_dial(e, peer, is_dead ? DIAL_FOR_REVIVE : DIAL_FOR_VISIT);
}

/* The very life answered, us or a helper. */
static void note_answer(gb_engine *e, const gb_probe_op *op)
{
    gb_peer *peer = op_peer(e, op);
    if (peer == NULL) {
        return;
    }
    if (peer_is_live(peer)) {
        peer->departed_at = GB_NO_TIME; /* whoever held it for dead is wrong */
    }
    peer->is_unconfirmed = false;
    if (op->kind == PROBE_LOCAL) {
        visit_who_answered(e, peer);
    }
}

static bool op_may_share(const gb_probe_op *op)
{
    return op->kind == PROBE_LOCAL || op->kind == PROBE_FOR_PEER || op->kind == PROBE_PROOF;
}

/* Whether one connection can serve both probes. */
static bool op_is_sibling(const gb_probe_op *op, const gb_probe_op *other)
{
    return other != op && other->generation == op->generation && op_may_share(op) &&
           op_may_share(other) && gb_slice_equal(op_name(other), op_name(op));
}

/* The probes that waited for the dial of `op` take its answer or refusal, or else dial now. */
static void op_release_siblings(gb_engine *e, const gb_probe_op *op, uint8_t outcome)
{
    /* A PONG does not show that the member can be dialled. */
    bool is_shared =
        outcome == GB_PROBE_REFUSED || (outcome == GB_PROBE_ANSWERED && op->ping_link == 0);
    GB_LIST_EACH(node, &e->probing.probes)
    {
        gb_probe_op *other = op_of(node);
        if (!other->is_deferred || !op_is_sibling(op, other)) {
            continue;
        }
        e->probing.is_probe_due = true;
        other->redial_at = is_shared ? GB_NO_TIME : e->now;
        if (is_shared) {
            other->is_deferred = false;
            other->is_settled = other->has_dialled = true;
            other->settled_outcome = outcome;
            other->begun_at = op->begun_at;
            bool awaits_pong = outcome == GB_PROBE_REFUSED && other->ping_link != 0;
            other->deadline = awaits_pong ? other->deadline : e->now;
        }
    }
}

void gb_probe_op_finish(gb_engine *e, gb_probe_op *op, uint8_t outcome, uint64_t newer)
{
    if (e->is_stopped) {
        op_close(e, op);
        return;
    }
    /* Under overload a handshake takes longer than one probe lasts. The connection stays for
     * the next probe, which would otherwise start the same work again. */
    gb_time_us kept_until = op->begun_at + GB_HANDSHAKE_TIMEOUT_MS * ENGINE_MS;
    bool is_kept = outcome == GB_PROBE_UNREACHABLE && op_may_share(op) && e->now < kept_until &&
                   e->now >= e->probing.lossy_until && e->probing.probe_count < GB_DIALS_MAX / 2 &&
                   e->now < e->overloaded_until && op_awaits_answer(e, op);
    if (op->has_dialled && !is_kept) {
        op_release_siblings(e, op, outcome);
    }
    /* Dials that are given up now. */
    e->stats.dials_failed += outcome == GB_PROBE_ANSWERED || is_kept ? 0 : op->dial_count;
    gb_link *link = link_find(e, op->link);
    if (outcome == GB_PROBE_ANSWERED && op->kind != PROBE_SELF) {
        note_answer(e, op);
    }
    switch (op->kind) {
    case PROBE_LOCAL:
    case PROBE_REMOTE:
    case PROBE_FOR_HOST:
        tell_detector(e, op, outcome, newer);
        break;
    case PROBE_FOR_PEER:
        if (link != NULL && link_is_member(link)) {
            gb_probe_tell_asker(e, link, op->request_id, outcome, newer);
        }
        break;
    case PROBE_TAKEOVER:
        if (link != NULL) {
            handshake_resume(e, link, outcome == GB_PROBE_ANSWERED);
        }
        break;
    case PROBE_PROOF:
        break;
    case PROBE_SELF:
        self_result(e, op->generation, outcome, op->is_answered);
        break;
    }
    if (!is_kept) {
        op_close(e, op);
        return;
    }
    op_leave_asker(e, op);
    op->kind = PROBE_PROOF;
    op->link = op->ping_link = 0;
    op->redials_left = 0;
    op->deadline = kept_until;
}

/* Nothing more can come of it. */
static bool op_is_over(const gb_probe_op *op)
{
    bool is_dialling = op->dial_count > 0 || op->redial_at != GB_NO_TIME;
    return (op->is_settled || !is_dialling) && op->ping_link == 0;
}

static uint8_t op_failure(const gb_probe_op *op)
{
    if (op->is_settled) {
        return op->settled_outcome;
    }
    if (!op->is_refused_only) {
        return GB_PROBE_UNREACHABLE; /* one of its addresses was silent: that may be the right one
                                      */
    }
    return op->has_other ? GB_PROBE_OTHER_IDENTITY : GB_PROBE_REFUSED;
}

/* ---- Dialling
 * ------------------------------------------------------------------------------------------ */

/* Dials for others leave room for our own. */
static bool may_dial(const gb_engine *e, const gb_probe_op *op)
{
    return op->kind != PROBE_FOR_PEER || e->table.dial_count < GB_DIALS_MAX / 2;
}

static gb_dial_reason op_dial_reason(const gb_probe_op *op)
{
    return op->kind == PROBE_FOR_PEER   ? DIAL_FOR_HELPER_PROBE
           : op->kind == PROBE_PROOF    ? DIAL_FOR_PROOF
           : op->kind == PROBE_FOR_HOST ? DIAL_FOR_DIAGNOSIS
                                        : DIAL_FOR_PROBE;
}

/* Fresh dials in parallel, one per address. */
static void op_dial_addresses(gb_engine *e, gb_probe_op *op)
{
    gb_participant *p = gb_map_find(e->map, op_name(op));
    gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
    gb_node_record memory;
    const gb_address *addresses;
    uint8_t count = peer == NULL ? 0 : peer_addresses(e, peer, &memory, &addresses);
    for (uint8_t i = 0; i < count && may_dial(e, op); i++) {
        /* If the limit leaves room for only some dials, the address that answered gets one. */
        const gb_address *address = &addresses[(peer_preferred_address(peer, count) + i) % count];
        gb_link *link = link_dial(e, op_dial_reason(op), address->host, address->port);
        if (link != NULL) {
            link->dial.probe_no = op->no;
            op->dial_count++;
        }
    }
    op->has_dialled = op->has_dialled || op->dial_count > 0;
    op->is_waiting =
        !op->has_dialled && count > 0 && (!may_dial(e, op) || e->table.dial_count >= GB_DIALS_MAX);
}

/* A sibling that is dialling, or with `must_have_connected` one that the host has accepted. */
static const gb_probe_op *op_leader(gb_engine *e, const gb_probe_op *op, bool must_have_connected)
{
    GB_LIST_EACH(node, &e->probing.probes)
    {
        const gb_probe_op *other = op_of(node);
        bool is_dialling =
            other->dial_count > 0 || (other->has_dialled && other->redial_at != GB_NO_TIME);
        if (is_dialling && op_is_sibling(op, other) &&
            (!must_have_connected || other->redials_left < ENGINE_PROBE_REDIALS_MAX ||
             op_awaits_answer(e, other))) {
            return other;
        }
    }
    return NULL;
}

static void op_dial(gb_engine *e, gb_probe_op *op)
{
    op->deadline = e->now + op->timeout_us + 200 * ENGINE_MS;
    if (!op->has_dialled) {
        op->begun_at = e->now;
    }
    op_dial_addresses(e, op);
    if (op->is_waiting) {
        /* That we have too much to do says nothing of whom we dial: its turn comes. */
        op->redial_at = e->now + ENGINE_PROBE_REDIAL_PAUSE;
    } else if (op->dial_count == 0) {
        op->is_refused_only = false;
        if (op->ping_link == 0) {
            op->deadline = e->now; /* finished by the next look, not inside the caller's turn */
        }
    }
}

/* Dials, unless a PING or the dial of a sibling is under way. That gets a head start. */
static void op_begin(gb_engine *e, gb_probe_op *op)
{
    if (e->now < e->probing.lossy_until ||
        (op->ping_link == 0 && op_leader(e, op, false) == NULL)) {
        op_dial(e, op);
        return;
    }
    op->is_deferred = true;
    op->begun_at = e->now;
    op->deadline = e->now + op->timeout_us + 200 * ENGINE_MS;
    op->redial_at = e->now + earlier(op->timeout_us, e->settings.probe_timeout_us) / 6;
}

/* Further dials help against a lost SYN. Once the host has accepted one, TCP repeats what is lost,
 * and another would only cost a handshake. */
static void op_resume(gb_engine *e, gb_probe_op *op)
{
    gb_time_us waited = e->now - op->begun_at;
    if (waited >= op->timeout_us || op_leader(e, op, true) != NULL) {
        op->redial_at = op->deadline;
        return;
    }
    op->is_deferred = false;
    op->timeout_us -= waited;
    op_dial(e, op);
}

/* Ask over the link that we have to it. */
static void op_ping(gb_engine *e, gb_probe_op *op, gb_link *link)
{
    op->ping_link = link->id;
    op->ping_no = engine_request_no(e);
    (void)link_encoded(e, link, gb_empty_encode(&link->out, GB_FRAME_PING, op->ping_no));
}

/* Another node can't reach it, and we have a link to it: it may be one that nobody can dial. */
static void op_ping_linked(gb_engine *e, gb_probe_op *op)
{
    const gb_peer *peer = op_peer(e, op);
    if (peer != NULL && peer->link != NULL) {
        op_ping(e, op, peer->link);
    }
}

static void op_dial_within(gb_engine *e, gb_probe_op *op, gb_time_us timeout_us)
{
    gb_time_us most =
        op->timeout_us > e->settings.dial_timeout_us ? op->timeout_us : e->settings.dial_timeout_us;
    if (timeout_us != 0) {
        op->timeout_us = timeout_us < most ? timeout_us : most;
    }
    op_begin(e, op);
}

void probe_local(gb_engine *e, gb_slice name, uint64_t generation, gb_time_us timeout_us)
{
    gb_probe_op *op = gb_probe_op_open(e, PROBE_LOCAL, name, generation);
    if (op == NULL) {
        gb_probe_tell_unreachable(e, name, generation, gb_slice_make(NULL, 0));
        return;
    }
    op_dial_within(e, op, timeout_us);
    /* A busy member answers on its link sooner than it finishes a handshake. The detector sees the
     * PONG as activity; the result of the probe stays that of the dial. */
    const gb_peer *peer = op_peer(e, op);
    if (!op->is_deferred && peer != NULL && peer->is_diallable && peer->link != NULL) {
        peer->link->activity_at = e->now;
        op_ping(e, op, peer->link);
        op->ping_link = 0;
    }
}

bool probe_for_host(gb_engine *e, gb_slice name, uint64_t generation, gb_time_us timeout_us,
                    bool is_reserved)
{
    uint32_t reserved_count = 0;
    GB_LIST_EACH(node, &e->probing.probes)
    {
        reserved_count += op_of(node)->is_reserved ? 1 : 0;
    }
    /* Most of the room for dials stays with the detector. */
    bool has_room = is_reserved ? reserved_count < GB_DIALS_MAX / 8
                                : e->probing.probe_count - reserved_count < GB_DIALS_MAX / 4;
    gb_probe_op *op = has_room ? gb_probe_op_open(e, PROBE_FOR_HOST, name, generation) : NULL;
    if (op != NULL) {
        op->is_reserved = is_reserved;
        op_dial_within(e, op, timeout_us);
    }
    return op != NULL;
}

void probe_dial(gb_engine *e, gb_probe_kind kind, gb_slice name, uint64_t generation, uint64_t link,
                uint32_t request_id)
{
    gb_probe_op *op = gb_probe_op_open(e, kind, name, generation);
    gb_link *asker = kind == PROBE_FOR_PEER ? link_find(e, link) : NULL;
    if (op == NULL) {
        if (asker != NULL) {
            gb_probe_tell_asker(e, asker, request_id, GB_PROBE_UNREACHABLE, 0);
        }
        return;
    }
    if (kind == PROBE_PROOF && (e->features & GB_FEATURE_TRAVERSAL) != 0) {
        /* A distant member must not be taken for one behind NAT. */
        op->timeout_us = e->settings.dial_timeout_us;
    }
    op->link = link;
    op->request_id = request_id;
    if (asker != NULL) {
        asker->asked_probe_count++;
    }
    if (kind == PROBE_FOR_PEER) {
        op_ping_linked(e, op);
    }
    op_begin(e, op);
}

/* The connection was accepted and ended without a word: by a process that is just dying, or by one
 * that turns us away. Dialling again tells. */
static bool op_plan_redial(gb_engine *e, gb_probe_op *op, uint8_t cause)
{
    bool is_wordless = cause == GB_CLOSE_RESET || cause == GB_CLOSE_ENDED;
    if (!is_wordless || op->redials_left == 0 ||
        e->now + ENGINE_PROBE_REDIAL_PAUSE >= op->deadline) {
        return false;
    }
    if (op->redial_at == GB_NO_TIME) {
        /* A listener that closes resets its backlog, so the next dial is usually refused. */
        bool is_first_reset =
            cause == GB_CLOSE_RESET && op->redials_left == ENGINE_PROBE_REDIALS_MAX;
        op->redials_left--;
        op->redial_at = e->now + (is_first_reset ? 0 : ENGINE_PROBE_REDIAL_PAUSE);
        e->probing.is_probe_due = true;
    }
    return true;
}

/* The member is not at the address that `link` dialled. If it answered there before, that decides
 * the probe: its other addresses may never have been reachable from here. */
static void op_note_absence(gb_engine *e, gb_probe_op *op, const gb_link *link, uint8_t outcome)
{
    const gb_peer *peer = op_peer(e, op);
    if (peer != NULL && peer->address_count > 1 && peer->answered_at != 0 &&
        peer_dialled_address(e, peer, link) == peer->answered_at) {
        op->is_settled = true;
        op->settled_outcome = outcome;
    }
}

/* The probed generation has answered on `link`. */
static void op_dial_answered(gb_engine *e, gb_probe_op *op, const gb_link *link)
{
    gb_peer *peer = op_peer(e, op);
    if (peer != NULL && !e->is_stopped) {
        peer_proved_diallable(e, peer, link);
    }
    /* An earlier dial has not even connected, so packets are being lost. Independent dials are then
     * worth their handshakes. */
    const gb_probe_op *first = op_leader(e, op, false);
    if (first != NULL && first->begun_at <= op->begun_at && !op_awaits_answer(e, first)) {
        e->probing.lossy_until = e->now + ENGINE_PROBE_LOSS_MEMORY;
    }
    op->ping_link = 0;
    gb_probe_op_finish(e, op, GB_PROBE_ANSWERED, 0);
}

void probe_dial_ended(gb_engine *e, gb_link *link, const gb_hello *hello, uint8_t cause)
{
    gb_probe_op *op = op_find(e, link->dial.probe_no);
    if (op == NULL) {
        return;
    }
    GB_ASSERT(op->dial_count > 0);
    op->dial_count--;
    if (hello != NULL) {
        bool is_it = gb_slice_equal(hello->name, op_name(op)) &&
                     gb_slice_equal(hello->cluster, gb_slice_make(e->cluster, e->cluster_size));
        if (is_it && hello->generation == op->generation) {
            op_dial_answered(e, op, link);
            return;
        }
        if (is_it && hello->generation > op->generation) {
            gb_probe_op_finish(e, op, GB_PROBE_NEWER_GENERATION, hello->generation);
            return;
        }
        /* The former process answered, so the record with the new address may be on its way. */
        if (is_it && (op->kind == PROBE_TAKEOVER || op->kind == PROBE_FOR_PEER)) {
            (void)op_plan_redial(e, op, GB_CLOSE_ENDED);
        }
        op->has_other = true;
        op_note_absence(e, op, link, GB_PROBE_OTHER_IDENTITY);
    } else if (cause == GB_CLOSE_PROTOCOL) {
        op->has_other = true; /* it answered, in another tongue or for another cluster */
        op_note_absence(e, op, link, GB_PROBE_OTHER_IDENTITY);
    } else if (cause == GB_CLOSE_REFUSED) {
        op_note_absence(e, op, link, GB_PROBE_REFUSED);
    } else if (!op_plan_redial(e, op, cause)) {
        op->is_refused_only = false;
    }
    if (op_is_over(op)) {
        gb_probe_op_finish(e, op, op_failure(op), 0);
    }
}

bool probe_dial_refused(gb_engine *e, const gb_link *link, uint8_t reason, gb_slice text)
{
    gb_probe_op *op = link->purpose == PURPOSE_PROBE ? op_find(e, link->dial.probe_no) : NULL;
    if (op == NULL || op->kind != PROBE_FOR_HOST || op->refusal != NULL) {
        return op != NULL && op->is_reserved;
    }
    op->refusal = gb_alloc_zeroed(e->allocator, sizeof *op->refusal + text.len);
    if (op->refusal != NULL) {
        op->refusal->reason = reason;
        op->refusal->text_size = text.len;
        memcpy(op->refusal->text, text.base, text.len);
    }
    return op->is_reserved;
}

#ifdef GB_PLANTED_BUGS
void probe_planted_answer(gb_engine *e, gb_link *link)
{
    gb_probe_op *op = op_find(e, link->dial.probe_no);
    if (op != NULL) {
        op_dial_answered(e, op, link);
    }
}
#endif

/* ---- Takeover
 * -------------------------------------------------------------------------------------------- */

void probe_takeover(gb_engine *e, gb_link *held, gb_peer *incumbent)
{
    gb_probe_op *op =
        gb_probe_op_open(e, PROBE_TAKEOVER, peer_name(e, incumbent), incumbent->generation);
    if (op == NULL) {
        link_fail(e, held, GB_ENOMEM, "out of memory");
        return;
    }
    op->link = held->id;
    gb_link *link = incumbent->link;
    if (link == NULL) {
        op_dial(e, op);
        return;
    }
    op->is_refused_only = false;
    op->deadline = e->now + 2 * e->settings.probe_timeout_us;
    op_ping(e, op, link);
}

void probe_pong(gb_engine *e, gb_link *link, uint32_t request_id)
{
    GB_LIST_EACH_SAFE(node, next, &e->probing.probes)
    {
        gb_probe_op *op = op_of(node);
        if (op->ping_link == link->id && op->ping_no == request_id) {
            gb_probe_op_finish(e, op, GB_PROBE_ANSWERED, 0);
            return;
        }
    }
}

/* ---- Ends
 * ------------------------------------------------------------------------------------------------------
 */

gb_time_us probe_timeout(gb_engine *e, const gb_link *link)
{
    const gb_probe_op *op = op_find(e, link->dial.probe_no);
    return op == NULL ? e->settings.probe_timeout_us : op->timeout_us;
}

void probe_link_lost(gb_engine *e, uint64_t link)
{
    GB_LIST_EACH_SAFE(node, next, &e->probing.probes)
    {
        gb_probe_op *op = op_of(node);
        bool was_pinged = op->ping_link == link;
        op->ping_link = was_pinged ? 0 : op->ping_link;
        if (was_pinged && op->is_deferred) {
            op->redial_at = e->now;
            e->probing.is_probe_due = true;
        }
        if ((was_pinged && op_is_over(op)) || (op->link == link && op->kind != PROBE_LOCAL)) {
            op->deadline = e->now; /* judged by probe_due: the list may be under another walk */
            e->probing.is_probe_due = true;
        }
    }
}

gb_time_us probe_due(gb_engine *e)
{
    e->probing.is_probe_due = false;
    gb_time_us next_at = GB_NO_TIME;
    bool is_again = true;
    while (is_again) {
        is_again = false;
        next_at = GB_NO_TIME;
        GB_LIST_EACH(node, &e->probing.probes)
        {
            gb_probe_op *op = op_of(node);
            if (op->deadline <= e->now) {
                op->is_refused_only =
                    op->is_refused_only && op->dial_count == 0 && op->redial_at == GB_NO_TIME;
                gb_probe_op_finish(e, op, op_failure(op), 0);
                is_again = true; /* finishing may open or close others: look anew */
                break;
            }
            if (op->redial_at <= e->now) {
                op->redial_at = GB_NO_TIME;
                if (op->is_deferred) {
                    op_resume(e, op);
                } else if (op->is_waiting) {
                    op_dial(e, op);
                } else {
                    op_dial_addresses(e, op);
                }
            }
            next_at = op->deadline < next_at ? op->deadline : next_at;
            next_at = op->redial_at < next_at ? op->redial_at : next_at;
        }
    }
    return next_at;
}
