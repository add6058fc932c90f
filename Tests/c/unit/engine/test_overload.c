/* SPDX-License-Identifier: Apache-2.0 */
/* test_overload.c: the work that a node batches or postpones, and how long that work can wait. */
#include "watcher.h"

#include "engine/core/link.h"
#include "engine/core/overload.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/membership/own_accusations.h"
#include "engine/replication/digest_out.h"
#include "engine/replication/pull.h"
#include "engine/replication/ring_tree.h"

#define COUNT 24u /* enough for rings; two further nodes can join */

static void count_send(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    (void)from;
    (void)to;
    (void)bytes;
    (*(uint64_t *)user)++;
}

/* `sends` may be NULL. */
static world *open_rings(gb_test *t, uint64_t lateness_us, uint64_t *sends)
{
    world *w = world_open(t, &(world_options){.node_count = COUNT + 2,
                                              .has_detector = true,
                                              .has_traversal = true,
                                              .on_send = sends != NULL ? count_send : NULL,
                                              .on_event_user = sends});
    for (uint32_t i = 0; i < COUNT; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 8 * WORLD_S); /* until links outside the rings have closed */
    expect_true(world_is_converged(w, NULL));
    for (uint32_t i = 0; i < COUNT; i++) {
        engine_unplan(w->nodes[i].engine, JOB_VISIT); /* a visit could replace a ring dial */
    }
    w->lateness_us = lateness_us;
    world_run(w, 2 * WORLD_S);
    for (uint32_t i = 0; i < COUNT; i++) {
        expect_true(overload_defers_work(w->nodes[i].engine) == (lateness_us > 0));
    }
    return w;
}

static const gb_peer *peer_of(world *w, uint32_t index, uint32_t other)
{
    return peer_at(w->nodes[index].engine, world_participant(w, index, other)->slot);
}

static void update_membership(world *w, uint32_t index)
{
    gb_test *t = w->test;
    world_node *node = &w->nodes[index];
    gb_address addresses[] = {{GB_SCOPE_LOCAL, gb_slice_from_str(node->host), 7000},
                              {GB_SCOPE_LOCAL, gb_slice_from_str("spare"), 7000}};
    expect_ok(gb_engine_advertise(node->engine, w->now, addresses, 2));
    world_flush(w, index);
}

static uint64_t sends_to_update_all(gb_test *t, uint64_t lateness_us)
{
    uint64_t sends = 0;
    world *w = open_rings(t, lateness_us, &sends);
    sends = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        update_membership(w, i);
    }
    expect_false(world_is_converged(w, NULL));
    expect_true(world_run_until(w, world_is_converged, NULL, 2 * WORLD_S));
    world_check(w);
    world_close(w);
    return sends;
}

GB_TEST(overload, membership_updates_reach_all_in_fewer_sends)
{
    uint64_t usual = sends_to_update_all(t, 0);
    uint64_t batched = sends_to_update_all(t, 150 * WORLD_MS);
    expect_true(4 * batched < 3 * usual);
}

GB_TEST(overload, the_i_have_of_a_user_update_does_not_wait_for_a_batch)
{
    world *w = open_rings(t, 150 * WORLD_MS, NULL);
    w->lateness_us = 0; /* the nodes stay overloaded for almost 2 s */
    for (uint32_t i = 0; i < COUNT; i++) {
        update_membership(w, i);
    }
    world_run(w, WORLD_MS);
    world_set(w, 0, "k", "v");
    world_run(w, 5 * WORLD_MS);
    uint32_t shared_count = 0; /* I-HAVEs on a link that is not quiet, and has a batch too */
    for (uint32_t i = 0; i < COUNT; i++) {
        gb_engine *e = w->nodes[i].engine;
        GB_LIST_EACH(node, &e->table.links)
        {
            gb_link *link = link_of(node);
            uint32_t waiting = 0;
            for (uint32_t k = 0; k < link->tree.i_have_count; k++) {
                waiting |= know_find(link, link->tree.i_have_slots[k])->told_soon;
            }
            bool has_both =
                (waiting & TOLD_BATCH) != 0 && (waiting & GB_LANE_BIT(GB_LANE_USER)) != 0;
            if (has_both && !gb_ring_tree_is_quiet(e, link, world_participant(w, i, 0)->slot)) {
                shared_count++;
                expect_true(link->tree.i_have_at <= w->now + 40 * WORLD_MS);
                expect_true(gb_engine_deadline(e) <= link->tree.i_have_at);
            }
        }
    }
    expect_true(shared_count > 0);
    world_close(w);
}

static uint32_t missing_links(world *w)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        for (uint32_t k = 0; k < COUNT && w->nodes[i].engine != NULL; k++) {
            count += peer_of(w, i, k)->is_wanted && peer_of(w, i, k)->link == NULL ? 1 : 0;
        }
    }
    return count;
}

GB_TEST(overload, a_new_neighbour_is_dialled_even_if_every_timer_is_600_ms_late)
{
    world *w = open_rings(t, 600 * WORLD_MS, NULL);
    gb_engine_leave(w->nodes[7].engine, w->now);
    world_flush(w, 7);
    world_run(w, 900 * WORLD_MS);
    world_kill(w, 7);
    expect_true(missing_links(w) > 0);
    world_run(w, 6 * WORLD_S);
    expect_uint(missing_links(w), 0);
    world_check(w);
    world_close(w);
}

/* The neighbours of the joiner that have not yet reached it with a dial of their own. */
static uint32_t missing_proofs(world *w)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        count += peer_of(w, i, COUNT)->is_wanted && !peer_of(w, i, COUNT)->is_diallable ? 1 : 0;
    }
    return count;
}

GB_TEST(overload, a_dial_back_waits_about_30_seconds_and_reports_no_nat)
{
    world *w = open_rings(t, 150 * WORLD_MS, NULL);
    world_start(w, COUNT, 0);
    for (uint32_t tenths = 1; tenths <= 360; tenths++) {
        world_run(w, 100 * WORLD_MS);
        expect_false(peer_of(w, COUNT, COUNT)->is_behind_nat);
        for (uint32_t i = 0; i < COUNT; i++) {
            GB_LIST_EACH(node, &w->nodes[i].engine->table.links)
            {
                expect_false(link_of(node)->dial_back.has_reported_failure);
                expect_false(link_of(node)->nat.is_unreachable);
            }
        }
        if (tenths == 290) {
            expect_true(missing_proofs(w) > 0);
        }
    }
    expect_uint(missing_proofs(w), 0);
    world_close(w);
}

/* Node 0 declares a member dead. */
static void declare_dead(world *w, uint32_t index, bool was_suspect)
{
    const char *name = w->nodes[index].name;
    world_kill(w, index);
    watcher_act(&w->nodes[0], GB_ACT_ACCUSE, name, GB_ACCUSE_SILENT);
    if (was_suspect) {
        watcher_act(&w->nodes[0], GB_ACT_SUSPECT, name, 0);
    }
    watcher_act(&w->nodes[0], GB_ACT_DEAD, name, 0);
    world_flush(w, 0);
}

static bool has_published_verdict(world *w, uint32_t index)
{
    gb_accusation own;
    return own_accusation(w->nodes[0].engine, gb_slice_from_str(w->nodes[index].name), &own) &&
           (own.flags & GB_ACCUSE_VERDICT) != 0;
}

static void join_without_detector(world *w)
{
    w->nodes[COUNT].is_blind = true;
    world_start(w, COUNT, 0);
    world_run(w, 2 * WORLD_S);
}

GB_TEST(overload, a_verdict_is_published_at_once_if_it_is_needed_or_timers_are_on_time)
{
    enum { MEMBER_WITHOUT_DETECTOR, NEVER_A_SUSPECT, ON_TIME, CASE_COUNT };
    for (int cause = 0; cause < CASE_COUNT; cause++) {
        world *w = open_rings(t, cause == ON_TIME ? 0 : 150 * WORLD_MS, NULL);
        if (cause == MEMBER_WITHOUT_DETECTOR) {
            join_without_detector(w);
        }
        declare_dead(w, 2, cause != NEVER_A_SUSPECT);
        expect_true(has_published_verdict(w, 2));
        world_close(w);
    }
}

GB_TEST(overload, a_verdict_waits_3_to_4_seconds_even_if_another_death_follows)
{
    world *w = open_rings(t, 150 * WORLD_MS, NULL);
    declare_dead(w, 2, true);
    world_run(w, 2900 * WORLD_MS);
    expect_false(has_published_verdict(w, 2));
    declare_dead(w, 3, true);
    world_run(w, 1500 * WORLD_MS);
    expect_true(has_published_verdict(w, 2) && has_published_verdict(w, 3));
    world_close(w);
}

GB_TEST(overload, a_joiner_without_a_detector_ends_the_wait_of_a_verdict)
{
    world *w = open_rings(t, 150 * WORLD_MS, NULL);
    declare_dead(w, 2, true);
    expect_false(has_published_verdict(w, 2));
    join_without_detector(w);
    expect_true(has_published_verdict(w, 2));
    world_run(w, 2 * WORLD_S);
    expect_uint(peer_of(w, COUNT, 2)->verdict_count, 1);
    world_close(w);
}

GB_TEST(overload, a_verdict_in_a_mesh_waits_for_the_next_round)
{
    world *w = world_open(t, &(world_options){.node_count = 3, .has_detector = true});
    for (uint32_t i = 0; i < 3; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 5 * WORLD_S);
    declare_dead(w, 2, true);
    expect_false(has_published_verdict(w, 2));
    world_run(w, 1300 * WORLD_MS);
    expect_uint(peer_of(w, 1, 2)->verdict_count, 1);
    world_close(w);
}

/* Returns when the seed has sent its digest to `count` joiners, which have not received it yet. */
static world *open_with_joiners(gb_test *t, uint32_t count)
{
    world *w = open_rings(t, 0, NULL);
    const gb_engine_stats *seed = &w->nodes[0].engine->stats;
    uint64_t answered = seed->exchanges_answered + count;
    for (uint32_t i = 0; i < count; i++) {
        world_start(w, COUNT + i, 0);
    }
    for (int step = 0; step < 100 && seed->exchanges_answered < answered; step++) {
        world_run(w, 50);
    }
    expect_uint(seed->exchanges_answered, answered);
    return w;
}

GB_TEST(overload, a_joiner_asks_a_slow_seed_only_once)
{
    world *w = open_with_joiners(t, 1);
    w->nodes[0].is_frozen = true;
    world_run(w, WORLD_MS);
    uint64_t pulls = w->nodes[COUNT].engine->stats.pulls_sent;
    world_run(w, 7 * WORLD_S);
    expect_true(peer_of(w, COUNT, 0)->link->pull.pull_count > 0);
    w->nodes[0].is_frozen = false;
    world_run(w, WORLD_S);
    expect_uint(world_live_members(w, COUNT), COUNT + 1);
    expect_true(w->nodes[COUNT].engine->stats.pulls_sent < pulls + COUNT);
    world_close(w);
}

GB_TEST(overload, a_joiner_does_not_take_another_joiner_for_the_whole_cluster)
{
    world *w = open_with_joiners(t, 2);
    w->nodes[COUNT].is_frozen = true;
    world_run(w, 100 * WORLD_MS);
    w->nodes[0].is_frozen = true;
    w->nodes[COUNT].is_frozen = false;
    world_run(w, WORLD_S);
    expect_uint(world_live_members(w, COUNT), 1);
    w->nodes[0].is_frozen = false;
    world_run(w, WORLD_S);
    expect_true(world_is_converged(w, NULL));
    world_close(w);
}

GB_TEST(overload, a_late_answer_is_not_requested_again_until_the_overload_ends)
{
    world *w = open_rings(t, 150 * WORLD_MS, NULL);
    gb_engine *e = w->nodes[0].engine;
    uint32_t slow = 1;
    while (!peer_of(w, 0, slow)->is_wanted) {
        slow++;
    }
    gb_link *link = peer_of(w, 0, slow)->link;
    w->nodes[slow].is_frozen = true;
    gb_pull_resume(e, link, link->peer, GB_LANE_USER);
    gossip_begin(e, link);
    uint32_t exchange = link->exchange.exchange_no;
    expect_true(exchange != 0);
    world_flush(w, 0);
    world_run(w, ENGINE_EXCHANGE_BOUND + WORLD_S);
    expect_uint(link->pull.pull_count, 1);
    expect_uint(link->exchange.exchange_no, exchange);
    w->lateness_us = 0;
    world_run(w, ENGINE_OVERLOAD_MAX + WORLD_S / 2);
    expect_uint(link->pull.pull_count, 0);
    expect_true(link->exchange.exchange_no != exchange);
    world_close(w);
}
