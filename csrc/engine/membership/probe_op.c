/* SPDX-License-Identifier: Apache-2.0 */
/* probe_op.c: the states of a probe, their transitions, and the list of open probes. */
#include "engine/membership/probe_op.h"

#include "engine/core/addresses.h"
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "platform/alloc.h"
#include "platform/assert.h"
#include "state/map.h"

#include <string.h>

/* ---- States ---------------------------------------------------------------------------------- */

static bool may_follow(gb_probe_state from, gb_probe_state to)
{
    switch (to) {
    case PROBE_NEW:
        return false;
    case PROBE_DEFERRED:
    case PROBE_AWAITING_HELPER:
        return from == PROBE_NEW;
    case PROBE_QUEUED:
    case PROBE_DIALLING:
    case PROBE_PING_ONLY:
        return from == PROBE_NEW || from == PROBE_DEFERRED || from == PROBE_QUEUED;
    case PROBE_KEPT:
        return from == PROBE_DIALLING || from == PROBE_KEPT;
    case PROBE_SETTLED:
        return from == PROBE_DEFERRED || from == PROBE_DIALLING || from == PROBE_KEPT ||
               from == PROBE_SETTLED;
    case PROBE_ASKED:
        return from == PROBE_NEW || from == PROBE_AWAITING_HELPER;
    case PROBE_REPLIED:
        return from == PROBE_ASKED;
    }
    return false;
}

/* Without a dial of its own, a probe cannot see a refusal. */
static bool makes_no_dial(gb_probe_state state)
{
    return state == PROBE_PING_ONLY || state == PROBE_AWAITING_HELPER || state == PROBE_ASKED;
}

void gb_probe_op_enter(gb_probe_op *op, gb_probe_state state)
{
    GB_ASSERT(may_follow(op->state, state));
    op->state = state;
    if (makes_no_dial(state)) {
        op->outcome = GB_PROBE_UNREACHABLE;
    }
}

/* The outcome only gets weaker, from REFUSED over OTHER_IDENTITY to UNREACHABLE. The first two are
 * evidence of a crash, and an address that stays silent may be the one where the target runs. */
void gb_probe_op_note_failure(gb_probe_op *op, uint8_t outcome)
{
    GB_ASSERT(outcome != GB_PROBE_ANSWERED && outcome != GB_PROBE_NEWER_GENERATION);
    bool is_weaker = op->outcome == GB_PROBE_REFUSED || outcome == GB_PROBE_UNREACHABLE;
    if (op->state != PROBE_SETTLED && is_weaker) {
        op->outcome = outcome;
    }
}

void gb_probe_op_settle(gb_probe_op *op, uint8_t outcome)
{
    GB_ASSERT(outcome != GB_PROBE_UNREACHABLE);
    gb_probe_op_enter(op, PROBE_SETTLED);
    op->outcome = outcome;
}

/* The probe no longer counts against the limit of the peer that asked for it. */
static void release_asker(gb_engine *e, const gb_probe_op *op)
{
    gb_link *asker = op->kind == PROBE_FOR_PEER ? link_find(e, op->link) : NULL;
    if (asker != NULL) {
        GB_ASSERT(asker->asked_probe_count > 0);
        asker->asked_probe_count--;
    }
}

void gb_probe_op_keep(gb_engine *e, gb_probe_op *op, gb_time_us deadline)
{
    gb_probe_op_enter(op, PROBE_KEPT);
    release_asker(e, op);
    op->kind = PROBE_PROOF;
    op->link = 0;
    op->ping.link = 0;
    op->redials_left = 0;
    op->deadline = deadline;
}

/* ---- Queries --------------------------------------------------------------------------------- */

static bool is_dial_of(const gb_link *link, const gb_probe_op *op)
{
    return link->purpose == PURPOSE_PROBE && link->dial.probe_no == op->no;
}

gb_probe_op *gb_probe_op_find(const gb_engine *e, const gb_link *link)
{
    GB_LIST_EACH(node, &e->probing.probes)
    {
        if (is_dial_of(link, op_of(node))) {
            return op_of(node);
        }
    }
    return NULL;
}

gb_peer *gb_probe_op_target(const gb_engine *e, const gb_probe_op *op)
{
    const gb_participant *p = gb_map_find(e->map, op_name(op));
    gb_peer *peer = p == NULL ? NULL : peer_at(e, p->slot);
    return peer != NULL && peer->generation == op->generation ? peer : NULL;
}

/* Of several addresses, one that has never answered may lead to another host. */
static bool leads_to_target(const gb_engine *e, const gb_probe_op *op, const gb_link *link)
{
    const gb_peer *target = gb_probe_op_target(e, op);
    uint8_t place = target == NULL ? 0 : peer_dialled_address(e, target, link);
    return place != 0 && (target->address_count == 1 || place == target->answered_at);
}

static bool awaits_welcome(const gb_link *link)
{
    bool has_connected = link->dial.is_reached || link->state == LINK_HELLO_SENT;
    return has_connected && link->state != LINK_CLOSING;
}

bool gb_probe_op_is_connected(const gb_engine *e, const gb_probe_op *op)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        const gb_link *link = link_of(node);
        if (is_dial_of(link, op) && awaits_welcome(link) &&
            (op->is_reserved || leads_to_target(e, op, link))) {
            return true;
        }
    }
    return false;
}

/* ---- Memory ---------------------------------------------------------------------------------- */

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
    op->state = PROBE_NEW;
    op->outcome = GB_PROBE_REFUSED; /* until an attempt fails in another way */
    op->timeout_us = e->settings.probe_timeout_us;
    op->dial_at = GB_NO_TIME;
    op->redials_left = PROBE_REDIALS_MAX;
    op->generation = generation;
    op->name_size = (uint8_t)name.len;
    memcpy(op->name, name.base, name.len);
    gb_list_push_back(&e->probing.probes, &op->node);
    e->probing.probe_count++;
    e->stats.probes++;
    return op;
}

static void free_probe(gb_engine *e, gb_probe_op *op)
{
    gb_list_remove(&op->node);
    e->probing.probe_count--;
    gb_free(e->allocator, op->refusal);
    gb_free(e->allocator, op);
}

void gb_probe_op_close(gb_engine *e, gb_probe_op *op)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (!is_dial_of(link, op)) {
            continue;
        }
        link->purpose = PURPOSE_ACCEPTED; /* so that its end is not reported to a probe */
        if (link->state != LINK_CLOSING) {
            link_doom(link, GB_CLOSE_BY_US);
        }
    }
    release_asker(e, op);
    free_probe(e, op);
}

void probe_deinit(gb_engine *e)
{
    GB_LIST_EACH_SAFE(node, next, &e->probing.probes)
    {
        free_probe(e, op_of(node));
    }
}

/* ---- Invariants ------------------------------------------------------------------------------ */

static void check_probe(const gb_probe_op *op)
{
    bool uses_helper = op->kind == PROBE_REMOTE || op->kind == PROBE_SELF;
    GB_ASSERT(uses_helper == (op->state == PROBE_AWAITING_HELPER || op->state == PROBE_ASKED));
    GB_ASSERT(op->open_dials == 0 || op_has_dialled(op));
    GB_ASSERT(op->outcome != GB_PROBE_ANSWERED || op->state == PROBE_SETTLED);
    GB_ASSERT(op->deadline != GB_NO_TIME);
    switch (op->state) {
    case PROBE_NEW:
    case PROBE_REPLIED:
        GB_UNREACHABLE(); /* these states do not outlast one call */
    case PROBE_DEFERRED:
    case PROBE_QUEUED:
        GB_ASSERT(op->dial_at != GB_NO_TIME);
        break;
    case PROBE_PING_ONLY:
    case PROBE_AWAITING_HELPER:
    case PROBE_ASKED:
        GB_ASSERT(!op_expects_dial(op) && op->outcome == GB_PROBE_UNREACHABLE);
        break;
    case PROBE_KEPT:
        GB_ASSERT(op->kind == PROBE_PROOF && op->outcome == GB_PROBE_UNREACHABLE);
        break;
    case PROBE_SETTLED:
        GB_ASSERT(op->outcome != GB_PROBE_UNREACHABLE);
        break;
    case PROBE_DIALLING:
        break;
    }
}

void gb_probe_check(const gb_engine *e)
{
    uint32_t count = 0;
    GB_LIST_EACH(node, &e->probing.probes)
    {
        check_probe(op_of(node));
        count++;
    }
    GB_ASSERT(count == e->probing.probe_count);
}
