/* SPDX-License-Identifier: Apache-2.0 */
/* Random events around probes. No order of them may trip an assertion or leave a probe open. */
#include "prober.h"

#define WALKS 60
#define STEPS 300
#define GENERATION 10

static const char *const names[] = {"a", "b", "c"};

static uint32_t below(prober *p, uint32_t bound)
{
    return (uint32_t)gb_rng_below(&p->t->rng, bound);
}

/* Mostly the same member, so that its probes meet each other. */
static const char *some_name(prober *p)
{
    return names[below(p, 2) == 0 ? 0 : below(p, 3)];
}

static uint64_t some_generation(prober *p)
{
    return below(p, 6) == 0 ? GENERATION - 1 + below(p, 3) : GENERATION;
}

static uint64_t some_timeout(prober *p)
{
    static const uint64_t timeouts[] = {0, 0, 0, 1, 40 * WORLD_MS, WORLD_S, 9 * WORLD_S};
    return timeouts[below(p, sizeof timeouts / sizeof *timeouts)];
}

/* An open link, or else one that is still being dialled. NULL if there is none. */
static const gb_link *some_link(prober *p, bool is_open)
{
    const gb_link *chosen = NULL;
    uint32_t count = 0;
    GB_LIST_EACH(node, &p->engine->table.links)
    {
        const gb_link *link = link_of(node);
        bool is_dialling = link->is_dialled && link->state != LINK_OPEN;
        if (is_open ? link->state == LINK_OPEN : is_dialling) {
            count++;
            chosen = below(p, count) == 0 ? link : chosen;
        }
    }
    return chosen;
}

static void step_dial(prober *p)
{
    static const uint8_t causes[] = {GB_CLOSE_REFUSED, GB_CLOSE_REFUSED,  GB_CLOSE_RESET,
                                     GB_CLOSE_ENDED,   GB_CLOSE_PROTOCOL, GB_CLOSE_TIMED_OUT};
    const gb_link *link = some_link(p, false);
    if (link == NULL) {
        return;
    }
    const char *name = below(p, 5) == 0 ? some_name(p) : names[link->dial.dial_host[0] - 'a'];
    switch (below(p, 8)) {
    case 0:
    case 1:
        prober_connect(p, link->id);
        break;
    case 2:
        gb_engine_dial_reached(p->engine, link->id);
        break;
    case 3:
        prober_welcome(p, link->id, name, some_generation(p));
        break;
    case 4:
        (void)gb_engine_dial_refused(p->engine, link->id, 1, gb_slice_from_str("refused"));
        break;
    default:
        prober_end(p, link->id, causes[below(p, sizeof causes)]);
        break;
    }
}

/* The peer names a newer generation of this node, which starts a PROBE_SELF. */
static void claim_own_name(prober *p, uint64_t link)
{
    gb_test *t = p->t;
    gb_index_entry entry = {.index = 1,
                            .name = gb_slice_from_str("prober"),
                            .generation = PROBER_GENERATION + 1 + below(p, 3)};
    expect_ok(gb_index_encode(&p->out, &entry, 1));
    prober_deliver(p, link);
}

static void step_peer(prober *p)
{
    const gb_link *link = some_link(p, true);
    if (link == NULL) {
        return;
    }
    uint32_t choice = below(p, 100);
    if (choice < 50) {
        const char *name = choice == 0 ? "prober" : some_name(p);
        prober_request(p, link->id, name, choice == 0 ? 4 + below(p, 3) : some_generation(p));
    } else if (choice < 70) {
        prober_pong(p, link->id, p->ping_id - below(p, 2));
    } else if (choice < 85) {
        prober_reply(p, link->id, (uint8_t)below(p, GB_PROBE_NEWER_GENERATION + 1));
    } else if (choice < 99) {
        prober_end(p, link->id, choice < 92 ? GB_CLOSE_RESET : GB_CLOSE_TIMED_OUT);
    } else {
        claim_own_name(p, link->id);
    }
}

/* Uses up the dials. Each probe of the host dials all addresses, and shares none. */
static void step_host(prober *p)
{
    uint32_t count = below(p, 20) == 0 ? 70 : 1;
    gb_slice name = gb_slice_from_str(some_name(p));
    uint64_t timeout_us = some_timeout(p);
    for (uint32_t i = 0; i < count; i++) {
        (void)gb_engine_dial(p->engine, p->now, name, GENERATION, timeout_us, below(p, 3) == 0);
    }
    prober_flush(p);
}

static void step(prober *p)
{
    uint32_t choice = below(p, 100);
    const char *name = some_name(p);
    if (choice < 35) {
        step_dial(p);
    } else if (choice < 55) {
        step_peer(p);
    } else if (choice < 70) {
        const char *helper = choice < 66 ? NULL : names[1 + below(p, 2)];
        prober_probe(p, name, GENERATION, helper, some_timeout(p));
    } else if (choice < 74) {
        step_host(p);
    } else if (choice < 80) {
        uint64_t generation = some_generation(p);
        (void)prober_meet(p, name, generation, (uint8_t)below(p, 5));
    } else if (choice < 97) {
        prober_wait(p, (1 + below(p, 100)) * WORLD_MS);
    } else {
        prober_stall(p, (100 + below(p, 400)) * WORLD_MS);
    }
}

GB_TEST(probe_walk, every_probe_ends_whatever_happens_to_it)
{
    for (uint32_t walk = 0; walk < WALKS; walk++) {
        prober p;
        prober_open(t, &p);
        for (uint32_t i = 0; i < 3; i++) {
            (void)prober_meet(&p, names[i], GENERATION, (uint8_t)(1 + below(&p, 4)));
        }
        for (uint32_t i = 0; i < STEPS; i++) {
            step(&p);
        }
        /* Without links, nothing starts a new probe. */
        for (const gb_link *link; (link = some_link(&p, true)) != NULL;) {
            prober_end(&p, link->id, GB_CLOSE_RESET);
        }
        prober_wait(&p, 20 * WORLD_S);
        /* An engine that has yielded its name runs no timers. */
        expect_true(engine_is_stopped(p.engine) || p.engine->probing.probe_count == 0);
        prober_close(&p);
    }
}
