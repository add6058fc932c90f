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
