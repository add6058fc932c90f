/* SPDX-License-Identifier: Apache-2.0 */
/* probe_indirect.c: asking a helper to probe a member, and being asked. */
#include "engine/membership/probe.h"

#include "engine/core/base.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "engine/membership/probe_op.h"
#include "engine/overlay/dial.h"
#include "platform/limits.h"
#include "platform/list.h"
#include "state/map.h"

/* PROBE over `link`, which is open. */
static void op_ask(gb_engine *e, gb_probe_op *op, gb_link *link)
{
    gb_probe probe = {.name = op_name(op), .generation = op->generation};
    op->link = link->id;
    op->request_id = engine_request_no(e);
    op->is_refused_only = false;
    op->deadline = e->now + 2 * e->settings.probe_timeout_us + 400 * ENGINE_MS;
    (void)link_encoded(e, link, gb_probe_encode(&link->out, op->request_id, &probe));
}

void probe_ask(gb_engine *e, gb_probe_kind kind, gb_link *link, gb_slice name, uint64_t generation)
{
    gb_probe_op *op = gb_probe_op_open(e, kind, name, generation);
    if (op != NULL) {
        op->helper_slot = link->peer->slot;
        op->helper_generation = link->peer->generation;
        op_ask(e, op, link);
    } else if (kind == PROBE_REMOTE) {
        gb_probe_tell_unreachable(e, name, generation, peer_name(e, link->peer));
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

void probe_through(gb_engine *e, gb_peer *helper, gb_slice name, uint64_t generation)
{
    if (helper->link != NULL && link_is_member(helper->link)) {
        probe_ask(e, PROBE_REMOTE, helper->link, name, generation);
        return;
    }
    bool is_on_its_way = helper->dialling != NULL ||
                         (may_dial_helper(e) && ring_dial(e, helper, DIAL_FOR_HELPER_LINK));
    gb_probe_op *op = is_on_its_way ? gb_probe_op_open(e, PROBE_REMOTE, name, generation) : NULL;
    if (op == NULL) {
        gb_probe_tell_unreachable(e, name, generation, peer_name(e, helper));
        return;
    }
    op->helper_slot = helper->slot;
    op->helper_generation = helper->generation;
    op->is_refused_only = false;
    op->deadline = e->now + 2 * e->settings.probe_timeout_us;
}

void probe_helper_linked(gb_engine *e, gb_link *link)
{
    GB_LIST_EACH(node, &e->probing.probes)
    {
        gb_probe_op *op = op_of(node);
        if (op->kind == PROBE_REMOTE && op->link == 0 && op->helper_slot == link->peer->slot &&
            op->helper_generation == link->peer->generation) {
            op_ask(e, op, link);
        }
    }
}

void probe_requested(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_probe probe;
    gb_err err = gb_probe_decode(frame->payload, &probe);
    if (err != GB_OK) {
        link_fail(e, link, err, "malformed PROBE");
        return;
    }
    if (gb_slice_equal(probe.name, engine_name(e))) {
        uint8_t outcome = probe.generation == e->self->generation  ? GB_PROBE_ANSWERED
                          : probe.generation < e->self->generation ? GB_PROBE_NEWER_GENERATION
                                                                   : GB_PROBE_OTHER_IDENTITY;
        gb_probe_tell_asker(e, link, frame->request_id, outcome,
                            outcome == GB_PROBE_NEWER_GENERATION ? e->self->generation : 0);
        return;
    }
    if (link->asked_probe_count >= GB_PROBES_PER_LINK_MAX) {
        gb_probe_tell_asker(e, link, frame->request_id, GB_PROBE_UNREACHABLE, 0);
        return;
    }
    probe_dial(e, PROBE_FOR_PEER, probe.name, probe.generation, link->id, frame->request_id);
}

void probe_result(gb_engine *e, gb_link *link, const gb_frame *frame)
{
    gb_probe_result result;
    gb_err err = gb_probe_result_decode(frame->payload, &result);
    if (err != GB_OK) {
        link_fail(e, link, err, "malformed PROBE-RESULT");
        return;
    }
    GB_LIST_EACH_SAFE(node, next, &e->probing.probes)
    {
        gb_probe_op *op = op_of(node);
        bool is_asked = op->kind == PROBE_REMOTE || op->kind == PROBE_SELF;
        if (is_asked && op->link == link->id && op->request_id == frame->request_id) {
            op->is_answered = true;
            gb_probe_op_finish(e, op, result.outcome, result.generation);
            return;
        }
    }
    e->stats.frames_ignored++; /* too late */
}
