/* SPDX-License-Identifier: Apache-2.0 */
/* test_news.c: how joins and accusations spread on rings, and what that costs. */
#include "watcher.h"

#include "engine/core/peer.h"
#include "engine/overlay/rings.h"

#define COUNT 40u /* a further node can join */
#define VICTIM 7u

static void count_send(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    (void)from;
    (void)to;
    (void)bytes;
    (*(uint32_t *)user)++;
}

static world *open_rings(gb_test *t, uint32_t *sends)
{
    world *w = world_open(t, &(world_options){.node_count = COUNT + 1,
                                              .has_detector = true,
                                              .on_send = count_send,
                                              .on_event_user = sends});
    for (uint32_t i = 0; i < COUNT; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 9050 * WORLD_MS); /* other links have closed, and no heartbeat is due */
    expect_true(world_is_converged(w, NULL));
    *sends = 0;
    return w;
}

static const gb_peer *peer_of(world *w, uint32_t index, uint32_t other)
{
    return peer_at(w->nodes[index].engine, world_participant(w, index, other)->slot);
}

static bool is_running(const world *w, uint32_t index)
{
    return w->nodes[index].engine != NULL && !w->nodes[index].is_frozen;
}

/* Up to `most` running observers act on the victim. Returns how many did. */
static uint32_t observers_act(world *w, uint8_t kind, uint8_t reason, uint32_t most)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < COUNT && count < most; i++) {
        if (is_running(w, i) && peer_of(w, i, VICTIM)->is_wanted) {
            watcher_act(&w->nodes[i], kind, w->nodes[VICTIM].name, reason);
            world_flush(w, i);
            count++;
        }
    }
    return count;
}

static uint32_t report_crash(world *w, uint32_t most)
{
    world_kill(w, VICTIM);
    return observers_act(w, GB_ACT_ACCUSE, GB_ACCUSE_CRASHED, most);
}

static void expect_everywhere(world *w, uint32_t reports, uint32_t verdicts)
{
    gb_test *t = w->test;
    for (uint32_t i = 0; i < COUNT; i++) {
        if (is_running(w, i)) {
            expect_uint(peer_of(w, i, VICTIM)->accuser_count, reports);
            expect_uint(peer_of(w, i, VICTIM)->verdict_count, verdicts);
        }
    }
    world_check(w);
}

static void declare_dead(world *w)
{
    (void)observers_act(w, GB_ACT_SUSPECT, 0, COUNT);
    (void)observers_act(w, GB_ACT_DEAD, 0, COUNT);
}

GB_TEST(news, a_join_and_its_first_values_reach_all_without_waiting_for_an_i_have)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    world_start(w, COUNT, 0);
    expect_true(world_run_until(w, world_is_converged, NULL, 10 * WORLD_MS));
    world_run(w, 100 * WORLD_MS);
    world_set(w, COUNT, "k", "v");
    expect_true(world_run_until(w, world_is_converged, NULL, 10 * WORLD_MS));
    world_run(w, WORLD_S);
    static const char *const facts[] = {"host", "platform"};
    for (size_t i = 0; i < sizeof facts / sizeof *facts; i++) {
        gb_slice text = gb_slice_from_str(facts[i]);
        expect_ok(gb_engine_set(w->nodes[COUNT].engine, w->now, GB_LANE_SYSTEM, text, text,
                                GB_VALUE_STRING, text, 0));
        world_flush(w, COUNT);
    }
    expect_true(world_run_until(w, world_is_converged, NULL, 30 * WORLD_MS));
    world_close(w);
}

GB_TEST(news, the_reports_of_a_crash_spread_together)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    uint32_t reports = report_crash(w, COUNT);
    world_run(w, 5 * WORLD_MS);
    expect_everywhere(w, reports, 0);
    expect_true(sends <= 8 * COUNT);
    world_close(w);
}

GB_TEST(news, a_lone_crash_report_still_reaches_all)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    (void)report_crash(w, 1);
    world_run(w, 150 * WORLD_MS);
    expect_everywhere(w, 1, 0);
    world_close(w);
}

GB_TEST(news, a_frozen_collector_withholds_neither_reports_nor_the_verdict)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    uint64_t place = gb_ring_place(gb_slice_from_str(w->nodes[VICTIM].name), 0);
    for (uint32_t i = 0; i < COUNT; i++) {
        w->nodes[i].is_frozen = w->nodes[i].engine->rings.ring_before[0] == place;
    }
    uint32_t reports = report_crash(w, COUNT);
    world_run(w, 150 * WORLD_MS);
    expect_everywhere(w, reports, 0);
    declare_dead(w);
    world_run(w, 2 * WORLD_S);
    for (uint32_t i = 0; i < COUNT; i++) {
        expect_true(!is_running(w, i) || peer_of(w, i, VICTIM)->verdict_count > 0);
    }
    world_close(w);
}

GB_TEST(news, one_verdict_is_enough_until_a_member_has_no_detector)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    uint32_t reports = report_crash(w, COUNT);
    world_run(w, 5 * WORLD_MS);
    declare_dead(w);
    world_run(w, 3 * WORLD_S);
    expect_everywhere(w, reports, 1);
    w->nodes[COUNT].is_blind = true;
    world_start(w, COUNT, 0);
    world_run(w, 2 * WORLD_S);
    expect_everywhere(w, reports, reports);
    world_close(w);
}

static void freeze_trunk_of_a_bystander(world *w)
{
    uint32_t cut_off = VICTIM + 1;
    while (peer_of(w, VICTIM, cut_off)->is_wanted) {
        cut_off++;
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        w->nodes[i].is_frozen = peer_of(w, cut_off, i)->is_on_trunk;
    }
}

GB_TEST(news, a_suspicion_reaches_a_node_whose_trunk_neighbours_are_all_frozen)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    freeze_trunk_of_a_bystander(w);
    w->nodes[VICTIM].is_frozen = true;
    (void)observers_act(w, GB_ACT_ACCUSE, GB_ACCUSE_SILENT, 1);
    world_run(w, 450 * WORLD_MS);
    expect_everywhere(w, 1, 0);
    world_close(w);
}

GB_TEST(news, a_crash_reaches_a_node_whose_trunk_neighbours_are_all_frozen)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    freeze_trunk_of_a_bystander(w);
    uint32_t reports = report_crash(w, COUNT);
    world_run(w, 5 * WORLD_S); /* the next heartbeat on a spare link, and one exchange */
    expect_everywhere(w, reports, 0);
    world_close(w);
}

static void publish_fact(world *w, uint32_t index)
{
    gb_test *t = w->test;
    gb_slice text = gb_slice_from_str("host");
    expect_ok(gb_engine_set(w->nodes[index].engine, w->now, GB_LANE_SYSTEM, text, text,
                            GB_VALUE_STRING, text, 0));
    world_flush(w, index);
}

/* The sends for the first facts of all members, which publish them `pause_us` apart. */
static uint32_t sends_for_facts(gb_test *t, uint64_t lateness_us, uint64_t pause_us)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    w->lateness_us = lateness_us;
    world_run(w, WORLD_S);
    sends = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        publish_fact(w, i);
        world_run(w, pause_us);
    }
    expect_true(world_run_until(w, world_is_converged, NULL, 20 * WORLD_S));
    world_close(w);
    return sends;
}

GB_TEST(news, a_burst_of_facts_spreads_in_batches)
{
    expect_true(sends_for_facts(t, 0, 10 * WORLD_MS) < 80 * COUNT);
}

GB_TEST(news, facts_spread_in_fewer_batches_under_overload)
{
    expect_true(sends_for_facts(t, 50 * WORLD_MS, 100 * WORLD_MS) < 100 * COUNT);
}

static void count_bystander_send(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    if (from > 0 && from < COUNT && to > 0 && to < COUNT) {
        count_send(from, to, bytes, user);
    }
}

GB_TEST(news, a_burst_of_joins_spreads_in_batches)
{
    uint32_t sends = 0;
    world *w = world_open(t, &(world_options){.node_count = 2 * COUNT,
                                              .has_detector = true,
                                              .on_send = count_bystander_send,
                                              .on_event_user = &sends});
    for (uint32_t i = 0; i < COUNT; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 9050 * WORLD_MS);
    sends = 0;
    for (uint32_t i = COUNT; i < 2 * COUNT; i++) {
        world_start(w, i, 0);
        world_run(w, 10 * WORLD_MS);
    }
    expect_true(world_run_until(w, world_is_converged, NULL, 5 * WORLD_S));
    expect_true(sends < 85 * COUNT);
    world_close(w);
}

GB_TEST(news, a_burst_of_suspicions_spreads_in_batches)
{
    const uint32_t frozen_count = 4;
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    for (uint32_t target = 0; target < frozen_count; target++) {
        w->nodes[target].is_frozen = true;
    }
    for (uint32_t i = frozen_count; i < COUNT; i++) {
        for (uint32_t target = 0; target < frozen_count; target++) {
            if (peer_of(w, i, target)->is_wanted) {
                watcher_act(&w->nodes[i], GB_ACT_ACCUSE, w->nodes[target].name, GB_ACCUSE_SILENT);
                world_flush(w, i);
                world_run(w, 2 * WORLD_MS);
            }
        }
    }
    world_run(w, 100 * WORLD_MS);
    expect_true(sends < 60 * COUNT);
    world_close(w);
}

GB_TEST(news, a_gathered_crash_causes_no_extra_heartbeats)
{
    uint32_t sends = 0;
    world *w = open_rings(t, &sends);
    world_run(w, 40 * WORLD_S); /* healthy links now skip heartbeats */
    (void)report_crash(w, COUNT);
    world_run(w, 5 * WORLD_MS);
    sends = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        if (is_running(w, i)) {
            watcher_act(&w->nodes[i], GB_ACT_DEAD, w->nodes[VICTIM].name, 0);
            world_flush(w, i);
        }
    }
    world_run(w, 6 * WORLD_S);
    expect_true(sends < 42 * COUNT);
    world_close(w);
}
