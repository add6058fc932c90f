/* SPDX-License-Identifier: Apache-2.0 */
/* prober.h: one engine with a detector, whose peers and dials the test plays by hand. */
#ifndef GB_TEST_PROBER_H
#define GB_TEST_PROBER_H

#include "foe.h"

#include "engine/core/link.h"

#define PROBER_GENERATION 5
#define PROBER_PORT 7000

typedef struct prober {
    gb_test *t;
    gb_engine *engine;
    gb_time_us now;
    gb_out out; /* frames for prober_deliver */
    /* By outcome: the events for the detector and the host, and the PROBE-RESULT frames. */
    uint32_t reports[GB_PROBE_NEWER_GENERATION + 1];
    uint32_t ping_id;  /* of the latest PING */
    uint32_t probe_id; /* of the latest PROBE */
} prober;

static inline void prober_read_frames(prober *p, gb_slice bytes)
{
    gb_test *t = p->t;
    gb_parser *parser;
    expect_ok(gb_parser_open(t->allocator, GB_FRAME_PAYLOAD_MAX, &parser));
    gb_frame frame;
    while (gb_parser_next(parser, &bytes, &frame) == GB_OK) {
        gb_probe_result result;
        if (frame.type == GB_FRAME_PING) {
            p->ping_id = frame.request_id;
        } else if (frame.type == GB_FRAME_PROBE) {
            p->probe_id = frame.request_id;
        } else if (frame.type == GB_FRAME_PROBE_RESULT) {
            expect_ok(gb_probe_result_decode(frame.payload, &result));
            p->reports[result.outcome]++;
        }
    }
    gb_parser_close(parser);
}

static inline void prober_flush(prober *p)
{
    gb_engine_flush(p->engine, p->now);
    gb_effect effect;
    while (gb_engine_effect_next(p->engine, &effect)) {
        if (effect.kind == GB_EFFECT_SEND) {
            prober_read_frames(p, gb_slice_make(effect.buffer.base, effect.buffer.len));
            gb_engine_sent(p->engine, p->now, effect.link, effect.buffer.len);
            gb_engine_recycle(p->engine, &effect.buffer);
        } else if (effect.kind == GB_EFFECT_NOTIFY &&
                   (effect.event->kind == GB_EVENT_PROBE_RESULT ||
                    effect.event->kind == GB_EVENT_DIAL_RESULT)) {
            p->reports[effect.event->outcome]++;
        }
    }
    gb_engine_check(p->engine);
}

static inline void prober_open(gb_test *t, prober *p)
{
    *p = (prober){.t = t, .now = WORLD_S};
    gb_out_init(&p->out, t->allocator);
    gb_address own = {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("here"), .port = 1};
    gb_engine_options options = {.size = sizeof options,
                                 .allocator = t->allocator,
                                 .cluster = gb_slice_from_str("test"),
                                 .name = gb_slice_from_str("prober"),
                                 .generation = PROBER_GENERATION,
                                 .instance = 1,
                                 .addresses = &own,
                                 .address_count = 1,
                                 .has_detector = true};
    expect_ok(gb_engine_open(&options, p->now, &p->engine, NULL));
    gb_engine_join(p->engine, p->now);
    prober_flush(p);
}

static inline void prober_close(prober *p)
{
    gb_engine_close(p->engine);
    gb_out_deinit(&p->out);
}

/* Lets time pass, with every timer on time. */
static inline void prober_wait(prober *p, uint64_t us)
{
    gb_time_us end = p->now + us;
    while (p->now < end) {
        gb_time_us due = gb_engine_deadline(p->engine);
        p->now = due <= p->now ? p->now + 1 : earlier(due, end);
        gb_engine_tick(p->engine, p->now);
        prober_flush(p);
    }
}

/* Lets time pass without a tick, so that the engine considers itself overloaded afterwards. */
static inline void prober_stall(prober *p, uint64_t us)
{
    p->now += us;
    gb_engine_tick(p->engine, p->now);
    prober_flush(p);
}

static inline void prober_deliver(prober *p, uint64_t link)
{
    gb_engine_received(p->engine, p->now, link, gb_slice_make(p->out.base, p->out.len));
    gb_out_clear(&p->out);
    prober_flush(p);
}

/* A member connects. Its addresses have its name as the host, and ports from PROBER_PORT on.
 * Returns the link, or 0 if the engine has not accepted it. */
static inline uint64_t prober_meet(prober *p, const char *name, uint64_t generation,
                                   uint8_t address_count)
{
    gb_test *t = p->t;
    gb_hello hello = hello_of(name, generation);
    uint64_t link;
    if (gb_engine_accepted(p->engine, p->now, GB_ROLE_MEMBER, hello.name, 1, &link) != GB_OK) {
        return 0;
    }
    hello.address_count = address_count;
    for (uint8_t i = 0; i < address_count; i++) {
        hello.addresses[i] = (gb_address){
            .scope = GB_SCOPE_LOCAL, .host = hello.name, .port = (uint16_t)(PROBER_PORT + i)};
    }
    expect_ok(gb_hello_encode(&p->out, GB_FRAME_HELLO, 0, &hello));
    prober_deliver(p, link);
    return link;
}

static inline void prober_connect(prober *p, uint64_t link)
{
    gb_engine_connected(p->engine, p->now, link);
    prober_flush(p);
}

/* A dial connects, and this process answers it. */
static inline void prober_welcome(prober *p, uint64_t link, const char *name, uint64_t generation)
{
    gb_test *t = p->t;
    prober_connect(p, link);
    gb_hello hello = hello_of(name, generation);
    expect_ok(gb_hello_encode(&p->out, GB_FRAME_WELCOME, 0, &hello));
    prober_deliver(p, link);
}

static inline void prober_end(prober *p, uint64_t link, uint8_t cause)
{
    gb_engine_closed(p->engine, p->now, link, cause, gb_slice_make(NULL, 0));
    prober_flush(p);
}

static inline void prober_pong(prober *p, uint64_t link, uint32_t request_id)
{
    gb_test *t = p->t;
    expect_ok(gb_empty_encode(&p->out, GB_FRAME_PONG, request_id));
    prober_deliver(p, link);
}

/* The detector asks for a probe, which is direct if `helper` is NULL. */
static inline void prober_probe(prober *p, const char *name, uint64_t generation,
                                const char *helper, uint64_t timeout_us)
{
    gb_action action = {.kind = helper == NULL ? GB_ACT_PROBE : GB_ACT_PROBE_THROUGH,
                        .name = gb_slice_from_str(name),
                        .generation = generation,
                        .helper = gb_slice_from_str(helper == NULL ? "" : helper),
                        .timeout_us = timeout_us};
    gb_engine_act(p->engine, p->now, &action);
    prober_flush(p);
}

/* The peer of `link` asks this node to be its helper. */
static inline void prober_request(prober *p, uint64_t link, const char *name, uint64_t generation)
{
    gb_test *t = p->t;
    gb_probe probe = {.name = gb_slice_from_str(name), .generation = generation};
    expect_ok(gb_probe_encode(&p->out, 1, &probe));
    prober_deliver(p, link);
}

/* The helper on `link` replies to the latest PROBE. */
static inline void prober_reply(prober *p, uint64_t link, uint8_t outcome)
{
    gb_test *t = p->t;
    gb_probe_result result = {.outcome = outcome,
                              .generation = outcome == GB_PROBE_NEWER_GENERATION ? 99 : 0};
    expect_ok(gb_probe_result_encode(&p->out, p->probe_id, &result));
    prober_deliver(p, link);
}

#endif
