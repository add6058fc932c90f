/* SPDX-License-Identifier: Apache-2.0 */
/* The trees along which changes are pushed: how fast they are, and what they cost. */
#include "foe.h"

#include "engine/core/link.h"

#define NODES 64u

typedef struct change {
    uint32_t owner;
    const char *value;
} change;

static bool is_everywhere(world *w, void *user)
{
    const change *it = user;
    for (uint32_t i = 0; i < NODES; i++) {
        if (!world_has(w, i, it->owner, "k", it->value)) {
            return false;
        }
    }
    return true;
}

static uint64_t duplicates(const world *w)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        gb_engine_stats stats;
        gb_engine_read_stats(w->nodes[i].engine, &stats);
        sum += stats.deltas_duplicate;
    }
    return sum;
}

/* One change of each node after the other; how many duplicates came for each. None may wait for an
 * I-HAVE, which takes longer than 10 ms. */
static uint64_t change_each(world *w, const char *value)
{
    gb_test *t = w->test;
    uint64_t before = duplicates(w);
    for (uint32_t i = 0; i < NODES; i++) {
        change it = {i, value};
        world_set(w, i, "k", value);
        expect_true(world_run_until(w, is_everywhere, &it, 10 * WORLD_MS));
        world_run(w, 50 * WORLD_MS);
    }
    return (duplicates(w) - before) / NODES;
}

GB_TEST(trees, changes_reach_all_by_push_and_all_but_the_first_without_duplicates)
{
    world_options options = {.node_count = NODES, .has_detector = true};
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < NODES; i++) {
        world_start(w, i, 0);
        world_run(w, 2 * WORLD_MS);
    }
    expect_true(world_run_until(w, world_is_converged, NULL, 10 * WORLD_S));
    world_run(w, 5 * WORLD_S); /* links to seeds have been closed */
    expect_true(change_each(w, "1") <= 3 * NODES);
    expect_true(change_each(w, "2") <= 1);
    expect_uint(change_each(w, "3"), 0);
    world_close(w);
}

static void tell_news(foe *f, uint64_t version)
{
    tell_delta(f, 3, GB_LANE_USER, version - 1, version, "g", gb_slice_from_str("k"),
               gb_slice_from_str("v"));
    say(f);
}

/* A duplicate is answered with the next I-HAVE. By then the same peer may be the one who brings the
 * news, and would be told to stop. */
GB_TEST(trees, who_was_late_once_is_not_sent_away_when_it_comes_first)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "swift", 1);
    define(&f, 3, "origin", 1);
    tell_news(&f, 1);
    greet(&f, "late", 1);
    define(&f, 3, "origin", 1);
    tell_news(&f, 1);
    tell_news(&f, 2);
    wait(&f, 50 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_PRUNE], 0);
    foe_close(&f);
}

static void tell_i_have(foe *f, uint64_t version)
{
    gb_test *t = f->t;
    gb_lane_entry news = {.index = 3, .lane = GB_LANE_USER, .version = version};
    expect_ok(gb_lane_list_encode(&f->out, GB_FRAME_I_HAVE, &news, 1));
    say(f);
}

/* The eager copy has to pass others, which are as late as we are where all share a processor. An
 * overloaded cluster asked for everything twice, and was the more overloaded. */
GB_TEST(trees, whose_turns_come_late_waits_longer_for_the_eager_copy)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "relay", 1);
    define(&f, 3, "origin", 1);
    tell_i_have(&f, 1);
    f.now += 60 * WORLD_MS;
    gb_engine_tick(f.engine, f.now);
    wait(&f, 300 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_GRAFT], 0);
    wait(&f, 200 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_GRAFT], 1);
    foe_close(&f);
}

/* Hands over on `link` what `f` collected. */
static void say_on(foe *f, uint64_t link)
{
    gb_engine_received(f->engine, f->now, link, gb_slice_make(f->out.base, f->out.len));
    gb_out_clear(&f->out);
    drain(f);
}

GB_TEST(trees, what_waits_for_a_peer_that_has_another_source_is_told_and_not_sent)
{
    static uint8_t large[40000];
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "writer", 1);
    uint64_t writer = f.link;
    define(&f, 3, "origin", 1);
    tell_news(&f, 1);
    greet(&f, "reader", 1);
    define(&f, 3, "origin", 1);
    gb_digest_entry known = {
        .index = 3, .lane_mask = GB_LANE_BIT(GB_LANE_USER), .version = {[GB_LANE_USER] = 1}};
    expect_ok(gb_graft_encode(&f.out, &known, 1));
    say(&f);

    f.is_deaf = true; /* the first fills its queue, the second waits */
    uint32_t before = f.frames[GB_FRAME_DELTAS];
    tell_delta(&f, 3, GB_LANE_USER, 1, 2, "g", gb_slice_from_str("k"),
               gb_slice_make(large, sizeof large));
    say_on(&f, writer);
    tell_delta(&f, 3, GB_LANE_USER, 2, 3, "g", gb_slice_from_str("other"), gb_slice_from_str("v"));
    say_on(&f, writer);
    expect_uint(f.frames[GB_FRAME_DELTAS], before + 1);

    expect_ok(gb_prune_encode(&f.out, &(uint32_t){3}, 1));
    say(&f);
    f.is_deaf = false;
    gb_engine_sent(f.engine, f.now, f.link, link_find(f.engine, f.link)->queued);
    drain(&f);
    expect_true(gb_engine_deadline(f.engine) <= f.now + 30 * WORLD_MS);
    wait(&f, 50 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_DELTAS], before + 1);
    expect_uint(f.frames[GB_FRAME_I_HAVE], 1);
    foe_close(&f);
}

GB_TEST(trees, an_i_have_that_overtakes_the_push_causes_no_graft)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "parent", 1);
    uint64_t parent = f.link;
    define(&f, 3, "origin", 1);
    tell_news(&f, 1);
    greet(&f, "backup", 1);
    define(&f, 3, "origin", 1);
    tell_i_have(&f, 2);
    wait(&f, 5 * WORLD_MS);
    tell_delta(&f, 3, GB_LANE_USER, 1, 2, "g", gb_slice_from_str("k"), gb_slice_from_str("v"));
    say_on(&f, parent);
    wait(&f, 50 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_GRAFT], 0);
    foe_close(&f);
}

GB_TEST(trees, the_origin_is_not_pruned_for_a_relay_that_was_slightly_faster)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "relay", 1);
    define(&f, 3, "origin", 1);
    tell_news(&f, 1);
    wait(&f, 2 * WORLD_MS);
    greet(&f, "origin", 1);
    define(&f, 3, "origin", 1);
    tell_news(&f, 1);
    wait(&f, 50 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_PRUNE], 0);
    foe_close(&f);
}

static uint64_t grafts_after_losing_the_parent(gb_test *t, uint64_t silence_us)
{
    foe f;
    foe_open(t, &f, NULL);
    static const char *const names[] = {"a", "b", "c", "d", "parent"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        greet(&f, names[i], 1);
    }
    define(&f, 3, "origin", 1);
    tell_news(&f, 1);
    wait(&f, silence_us);
    uint64_t before = f.engine->stats.grafts_sent;
    link_doom(link_find(f.engine, f.link), GB_CLOSE_BY_US);
    drain(&f);
    uint64_t count = f.engine->stats.grafts_sent - before;
    foe_close(&f);
    return count;
}

GB_TEST(trees, all_links_replace_the_parent_of_an_active_origin)
{
    expect_uint(grafts_after_losing_the_parent(t, 100 * WORLD_MS), 4);
    expect_uint(grafts_after_losing_the_parent(t, 1500 * WORLD_MS), 2);
}

GB_TEST(trees, a_gap_causes_one_graft_at_once_and_one_for_all_pushes_behind_it)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "relay", 1);
    define(&f, 3, "origin", 1);
    for (uint64_t version = 2; version < 20; version++) {
        tell_news(&f, version);
    }
    expect_uint(f.frames[GB_FRAME_GRAFT], 1);
    wait(&f, 50 * WORLD_MS);
    expect_uint(f.frames[GB_FRAME_GRAFT], 2);
    foe_close(&f);
}

static uint64_t i_haves_for_an_update(world *w, const char *value)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        count -= w->nodes[i].engine->stats.i_haves_sent;
    }
    world_set(w, 0, "k", value);
    world_run(w, 100 * WORLD_MS);
    for (uint32_t i = 0; i < NODES; i++) {
        count += w->nodes[i].engine->stats.i_haves_sent;
    }
    return count;
}

/* The nodes do not all switch to the new trees at the same moment. */
GB_TEST(trees, quiet_links_announce_after_a_change_of_members)
{
    world *w = world_open(t, &(world_options){.node_count = NODES + 1, .has_detector = true});
    for (uint32_t i = 0; i < NODES; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 9 * WORLD_S);
    world_set(w, 0, "k", "first");
    world_start(w, NODES, 0);
    world_run(w, 2 * WORLD_S);
    uint64_t soon = i_haves_for_an_update(w, "soon");
    world_run(w, 5 * WORLD_S);
    uint64_t later = i_haves_for_an_update(w, "later");
    expect_true(soon > 2 * NODES);
    expect_true(later <= NODES);
    world_close(w);
}

/* A late PRUNE could undo a repair that its receiver has made meanwhile. */
GB_TEST(trees, duplicates_that_were_in_flight_cause_no_second_prune)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "swift", 1);
    define(&f, 3, "origin", 1);
    tell_news(&f, 1);
    greet(&f, "late", 1);
    define(&f, 3, "origin", 1);
    for (int i = 0; i < 5; i++) {
        tell_news(&f, 1);
        wait(&f, 50 * WORLD_MS);
    }
    expect_uint(f.frames[GB_FRAME_PRUNE], 1);
    foe_close(&f);
}
