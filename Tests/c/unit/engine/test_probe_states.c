/* SPDX-License-Identifier: Apache-2.0 */
/* The transitions of a probe, each in the situation that needs it. */
#include "prober.h"

#include "engine/membership/probe_op.h"

#define GENERATION 10
/* After this, a deferred probe with the default timeout has had its head start. */
#define HEAD_START (51 * WORLD_MS)

typedef struct scene {
    prober p;
    uint64_t target; /* the link to "target", which has answered at its first address */
    uint64_t peer;   /* the link to "peer", which has four addresses */
} scene;

static const gb_probe_op *newest(const prober *p)
{
    gb_test *t = p->t;
    const gb_probe_op *op = NULL;
    GB_LIST_EACH(node, &p->engine->probing.probes)
    {
        op = op_of(node);
    }
    expect_not_null(op);
    return op;
}

/* The probe's open dial of the address with this index. */
static uint64_t dial_of(const prober *p, const gb_probe_op *op, uint16_t index)
{
    GB_LIST_EACH(node, &p->engine->table.links)
    {
        const gb_link *link = link_of(node);
        if (link->dial.probe_no == op->no && link->dial.dial_port == PROBER_PORT + index) {
            return link->id;
        }
    }
    gb_test_fail(p->t, __FILE__, __LINE__, "the probe has no dial of address %u", index);
}

/* Meets a member, and answers the dial back that follows. */
static uint64_t meet(prober *p, const char *name, uint8_t address_count)
{
    uint64_t link = prober_meet(p, name, GENERATION, address_count);
    prober_welcome(p, dial_of(p, newest(p), 0), name, GENERATION);
    return link;
}

static prober *open_scene(gb_test *t, scene *s)
{
    prober_open(t, &s->p);
    s->target = meet(&s->p, "target", 2);
    s->peer = meet(&s->p, "peer", 4);
    expect_uint(s->p.engine->probing.probe_count, 0);
    return &s->p;
}

static const gb_probe_op *probe_target(prober *p)
{
    prober_probe(p, "target", GENERATION, NULL, 0);
    return newest(p);
}

static const gb_probe_op *probe_for_peer(scene *s)
{
    prober_request(&s->p, s->peer, "target", GENERATION);
    return newest(&s->p);
}

/* Opens as many dials as a probe for a peer tolerates, and returns one of them. */
static uint64_t use_up_dials(prober *p)
{
    gb_test *t = p->t;
    while (p->engine->table.dial_count < GB_DIALS_MAX / 2) {
        expect_ok(gb_engine_dial(p->engine, p->now, gb_slice_from_str("peer"), GENERATION,
                                 3 * WORLD_S, false));
    }
    prober_flush(p);
    return dial_of(p, newest(p), 1);
}

GB_TEST(probe_states, a_probe_without_room_to_dial_waits_beyond_its_timeout)
{
    scene s;
    prober *p = open_scene(t, &s);
    prober_end(p, s.target, GB_CLOSE_RESET);
    uint64_t other_dial = use_up_dials(p);
    const gb_probe_op *op = probe_for_peer(&s);
    expect_uint(op->state, PROBE_QUEUED);
    prober_wait(p, WORLD_S);
    expect_uint(newest(p)->state, PROBE_QUEUED);

    prober_end(p, other_dial, GB_CLOSE_REFUSED);
    prober_wait(p, PROBE_REDIAL_PAUSE);
    expect_uint(op->state, PROBE_DIALLING);
    prober_welcome(p, dial_of(p, op, 0), "target", GENERATION);
    expect_uint(p->reports[GB_PROBE_ANSWERED], 1);
    prober_close(p);
}

GB_TEST(probe_states, a_pong_answers_a_probe_that_waits_for_room)
{
    scene s;
    prober *p = open_scene(t, &s);
    (void)use_up_dials(p);
    const gb_probe_op *op = probe_for_peer(&s);
    expect_uint(op->state, PROBE_DEFERRED);
    prober_wait(p, HEAD_START);
    expect_uint(op->state, PROBE_QUEUED);
    prober_pong(p, s.target, p->ping_id);
    expect_uint(p->reports[GB_PROBE_ANSWERED], 1);
    prober_close(p);
}

GB_TEST(probe_states, a_waiting_probe_fails_if_its_target_loses_its_addresses)
{
    scene s;
    prober *p = open_scene(t, &s);
    prober_end(p, s.target, GB_CLOSE_RESET);
    (void)use_up_dials(p);
    expect_uint(probe_for_peer(&s)->state, PROBE_QUEUED);
    gb_action death = {
        .kind = GB_ACT_DEAD, .name = gb_slice_from_str("target"), .generation = GENERATION};
    gb_engine_act(p->engine, p->now, &death);
    gb_engine_settings settings = {.departed_retention_us = 100 * WORLD_MS};
    gb_engine_configure(p->engine, p->now, &settings);
    prober_wait(p, 2 * WORLD_S);
    expect_null(gb_map_find(p->engine->map, death.name));
    expect_uint(p->reports[GB_PROBE_UNREACHABLE], 1);
    prober_close(p);
}

GB_TEST(probe_states, a_member_without_addresses_can_answer_only_on_its_link)
{
    scene s;
    prober *p = open_scene(t, &s);
    uint64_t hidden = prober_meet(p, "hidden", GENERATION, 0);
    prober_request(p, s.peer, "hidden", GENERATION);
    prober_wait(p, HEAD_START);
    expect_uint(newest(p)->state, PROBE_PING_ONLY);
    prober_end(p, hidden, GB_CLOSE_RESET);
    expect_uint(p->reports[GB_PROBE_UNREACHABLE], 1);
    prober_close(p);
}

GB_TEST(probe_states, a_deferred_probe_dials_at_once_when_its_ping_is_lost)
{
    scene s;
    prober *p = open_scene(t, &s);
    const gb_probe_op *op = probe_for_peer(&s);
    expect_uint(op->state, PROBE_DEFERRED);
    prober_end(p, s.target, GB_CLOSE_RESET);
    expect_uint(op->state, PROBE_DIALLING);
    prober_close(p);
}

GB_TEST(probe_states, a_shared_refusal_still_waits_for_the_pong)
{
    scene s;
    prober *p = open_scene(t, &s);
    uint64_t dial = dial_of(p, probe_target(p), 0);
    const gb_probe_op *sibling = probe_for_peer(&s);
    prober_end(p, dial, GB_CLOSE_REFUSED);
    expect_uint(p->reports[GB_PROBE_REFUSED], 1);
    expect_uint(sibling->state, PROBE_SETTLED);
    prober_pong(p, s.target, p->ping_id);
    expect_uint(p->reports[GB_PROBE_ANSWERED], 1);
    prober_close(p);
}

GB_TEST(probe_states, only_the_address_that_answered_changes_a_settled_outcome)
{
    scene s;
    prober *p = open_scene(t, &s);
    const gb_probe_op *op = probe_for_peer(&s);
    prober_wait(p, HEAD_START);
    prober_end(p, dial_of(p, op, 0), GB_CLOSE_REFUSED);
    expect_uint(op->state, PROBE_SETTLED);
    prober_end(p, dial_of(p, op, 1), GB_CLOSE_RESET); /* both addresses are dialled again */
    prober_end(p, dial_of(p, op, 1), GB_CLOSE_TIMED_OUT);
    expect_uint(op->outcome, GB_PROBE_REFUSED);
    prober_welcome(p, dial_of(p, op, 0), "another", GENERATION);
    prober_wait(p, WORLD_S);
    expect_uint(p->reports[GB_PROBE_OTHER_IDENTITY], 1);
    prober_close(p);
}

/* Returns a probe that has timed out under overload, with a connection to the first address. */
static const gb_probe_op *keep_slow_handshake(prober *p)
{
    gb_test *t = p->t;
    const gb_probe_op *op = probe_target(p);
    prober_connect(p, dial_of(p, op, 0));
    prober_stall(p, 600 * WORLD_MS);
    expect_uint(p->reports[GB_PROBE_UNREACHABLE], 1);
    expect_uint(newest(p)->state, PROBE_KEPT);
    return op;
}

GB_TEST(probe_states, a_kept_probe_ends_without_a_second_report)
{
    scene s;
    prober *p = open_scene(t, &s);
    const gb_probe_op *op = keep_slow_handshake(p);
    prober_welcome(p, dial_of(p, op, 0), "another", GENERATION);
    expect_uint(p->engine->probing.probe_count, 0);
    expect_uint(p->reports[GB_PROBE_UNREACHABLE], 1);
    expect_uint(p->reports[GB_PROBE_OTHER_IDENTITY], 0);
    prober_close(p);
}

GB_TEST(probe_states, a_probe_waits_for_the_link_to_its_helper)
{
    scene s;
    prober *p = open_scene(t, &s);
    prober_end(p, s.peer, GB_CLOSE_RESET);
    prober_probe(p, "target", GENERATION, "peer", 0);
    const gb_probe_op *op = newest(p);
    expect_uint(op->state, PROBE_AWAITING_HELPER);
    uint64_t link = prober_meet(p, "peer", GENERATION, 4);
    expect_uint(op->state, PROBE_ASKED);
    prober_reply(p, link, GB_PROBE_REFUSED);
    expect_uint(p->reports[GB_PROBE_REFUSED], 1);
    prober_close(p);
}
