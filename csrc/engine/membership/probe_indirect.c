/* SPDX-License-Identifier: Apache-2.0 */
/* probe_indirect.c: asking a helper to probe a member, and being asked. */
#include "engine/membership/probe.h"

#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/membership/probe_op.h"
#include "engine/overlay/dial.h"

/* Beyond two probe timeouts, the time for the helper's handshake and for the frames both ways. */
#define REPLY_ALLOWANCE (400 * ENGINE_MS)

/* ---- Asking ---------------------------------------------------------------------------------- */

static void set_helper(gb_probe_op *op, const gb_peer *helper)
{
    op->helper.slot = helper->slot;
    op->helper.generation = helper->generation;
}

static void ask_helper(gb_engine *e, gb_probe_op *op, gb_link *link)
{
    gb_probe_op_enter(op, PROBE_ASKED);
    op->link = link->id;
    op->request_id = engine_request_no(e);
    op->deadline = e->now + 2 * e->settings.probe_timeout_us + REPLY_ALLOWANCE;
    op_keep_link(op, link);
    gb_probe probe = {.name = op_name(op), .generation = op->generation};
    (void)link_encoded(e, link, gb_probe_encode(&link->out, op->request_id, &probe));
}

void probe_ask(gb_engine *e, gb_probe_kind kind, gb_link *link, gb_slice name, uint64_t generation)
{
    gb_probe_op *op = gb_probe_op_open(e, kind, name, generation);
    if (op != NULL) {
        set_helper(op, link->peer);
        ask_helper(e, op, link);
    } else if (kind == PROBE_REMOTE) {
        gb_probe_report_not_started(e, name, generation, peer_name(e, link->peer));
    }
}

/* A busy node links to one helper at a time, because each handshake delays the others. */
static bool may_dial_helper(const gb_engine *e)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (link->purpose == PURPOSE_VISIT && link->state <= LINK_HELLO_SENT) {
            return e->now >= e->overloaded_until;
        }
    }
    return true;
}

/* Returns whether a dial of the helper is open. */
static bool dial_helper(gb_engine *e, gb_peer *helper)
{
    if (helper->dialling != NULL) {
        return true;
    }
    return may_dial_helper(e) && ring_dial(e, helper, DIAL_FOR_HELPER_LINK);
}

void probe_through(gb_engine *e, gb_peer *helper, gb_slice name, uint64_t generation)
{
    if (helper->link != NULL && link_is_member(helper->link)) {
        probe_ask(e, PROBE_REMOTE, helper->link, name, generation);
        return;
    }
    bool is_dialling = dial_helper(e, helper);
    gb_probe_op *op = is_dialling ? gb_probe_op_open(e, PROBE_REMOTE, name, generation) : NULL;
    if (op == NULL) {
        gb_probe_report_not_started(e, name, generation, peer_name(e, helper));
        return;
    }
    gb_probe_op_enter(op, PROBE_AWAITING_HELPER);
    set_helper(op, helper);
    op->deadline = e->now + 2 * e->settings.probe_timeout_us;
}

void probe_helper_linked(gb_engine *e, gb_link *link)
{
    GB_LIST_EACH(node, &e->probing.probes)
    {
        gb_probe_op *op = op_of(node);
        if (op->state == PROBE_AWAITING_HELPER && op->helper.slot == link->peer->slot &&
            op->helper.generation == link->peer->generation) {
            ask_helper(e, op, link);
        }
    }
}

void probe_result(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_probe_result result;
    gb_err err = gb_probe_result_decode(frame->payload, &result);
    if (err != GB_OK) {
        link_fail(e, link, err, "malformed PROBE-RESULT");
        return;
    }
    GB_LIST_EACH(node, &e->probing.probes)
    {
        gb_probe_op *op = op_of(node);
        if (op->state == PROBE_ASKED && op->link == link->id &&
            op->request_id == frame->request_id) {
            gb_probe_op_enter(op, PROBE_REPLIED);
            gb_probe_op_finish(e, op, result.outcome, result.generation);
            return;
        }
    }
    e->stats.frames_ignored++; /* the probe has reached its deadline already */
}

/* ---- Being asked ----------------------------------------------------------------------------- */

static void reply_about_self(gb_engine *e, gb_link *link, uint32_t request_id, uint64_t generation)
{
    uint64_t own = e->self->generation;
    if (generation == own) {
        gb_probe_reply(e, link, request_id, GB_PROBE_ANSWERED, 0);
    } else if (generation < own) {
        gb_probe_reply(e, link, request_id, GB_PROBE_NEWER_GENERATION, own);
    } else {
        gb_probe_reply(e, link, request_id, GB_PROBE_OTHER_IDENTITY, 0);
    }
}

void probe_requested(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_probe probe;
    gb_err err = gb_probe_decode(frame->payload, &probe);
    if (err != GB_OK) {
        link_fail(e, link, err, "malformed PROBE");
    } else if (gb_slice_equal(probe.name, engine_name(e))) {
        reply_about_self(e, link, frame->request_id, probe.generation);
    } else if (link->asked_probe_count >= GB_PROBES_PER_LINK_MAX) {
        gb_probe_reply(e, link, frame->request_id, GB_PROBE_UNREACHABLE, 0);
    } else {
        probe_dial(e, PROBE_FOR_PEER, probe.name, probe.generation, link->id, frame->request_id);
    }
}
