/* SPDX-License-Identifier: Apache-2.0 */
/* The bookkeeping of a shared write: which of it waits for the next write, and which never does. */
#include "shared_world.h"

#define NODES 4u

/* The summaries of a kind that `writer` has made, in the lane of `holder`. */
static uint32_t count_held(world *w, uint32_t holder, uint32_t writer, gb_summary_kind kind)
{
    if (engine(w, holder) == NULL) {
        return 0;
    }
    uint32_t count = 0;
    const gb_record *r = gb_map_first(engine(w, holder)->self, GB_LANE_SYSTEM);
    for (; r != NULL; r = r->newer) {
        if (gb_record_is_tombstone(r) || !gb_write_is_valid(r)) {
            continue;
        }
        const gb_write write = gb_write_view(r);
        count += write.type == GB_WRITE_SUMMARY && gb_summary_kind_of(write.value) == kind &&
                 gb_slice_equal(write.writer, TEXT(w->nodes[writer].name));
    }
    return count;
}

static uint32_t count_copies(world *w, uint32_t writer, gb_summary_kind kind)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        count += count_held(w, i, writer, kind);
    }
    return count;
}

GB_TEST(shared_reports, a_report_gets_its_second_holder_when_the_writes_pause)
{
    world *w = open_cluster(t, NODES, NODES);
    set(w, 0, "k", "first");
    for (uint32_t i = 0; i < 8; i++) {
        set(w, 0, "k", numbered(i));
        expect_uint(count_held(w, 0, 0, GB_SUMMARY_REPORT), 1);
        world_run(w, WORLD_S);
        expect_uint(count_copies(w, 0, GB_SUMMARY_REPORT), 1);
        expect_int(__builtin_popcount(publishers(w, "k")), 2);
    }
    uint32_t most = 0;
    for (uint32_t step = 0; step < 4500; step++) {
        world_run(w, WORLD_MS);
        uint32_t count = count_copies(w, 0, GB_SUMMARY_REPORT);
        most = count > most ? count : most;
    }
    expect_uint(most, 2);
    /* The pause is no sign of a slow link, which would postpone the holders of values. */
    for (uint32_t i = 0; i < NODES; i++) {
        expect_true(gb_values_of(engine(w, i))->table.slow_until < w->now);
    }
    world_close(w);
}

GB_TEST(shared_reports, a_report_gets_two_holders_at_once_when_its_writer_dies)
{
    world *w = open_cluster(t, NODES, NODES);
    set(w, 0, "k", "first");
    set(w, 0, "k", "second");
    world_run(w, 200 * WORLD_MS);
    world_kill(w, 0);
    for (uint32_t i = 1; i < NODES; i++) {
        act_on(w, i, 0, GB_ACT_DEAD);
    }
    world_run(w, 200 * WORLD_MS);
    expect_uint(count_copies(w, 0, GB_SUMMARY_REPORT), 2);
    world_close(w);
}

/* Node 1 replaces a write of node 0. */
static world *open_with_loser(gb_test *t)
{
    world *w = open_cluster(t, NODES, NODES);
    set(w, 0, "k", "loses");
    set(w, 1, "k", "wins");
    expect_uint(count_held(w, 1, 1, GB_SUMMARY_REPORT), 1);
    world_run(w, WORLD_S);
    expect_uint(count_copies(w, 0, GB_SUMMARY_REPORT), 0);
    return w;
}

GB_TEST(shared_reports, a_loser_reports_after_one_heartbeat_interval)
{
    world *w = open_with_loser(t);
    world_run(w, WORLD_S);
    expect_uint(count_held(w, 0, 0, GB_SUMMARY_REPORT), 1);
    world_close(w);
}

GB_TEST(shared_reports, a_loser_withdraws_its_value_with_its_report)
{
    world *w = open_cluster(t, NODES, NODES);
    set(w, 0, "k", "loses");
    set(w, 1, "k", "wins");
    world_run(w, WORLD_S);
    expect_everywhere(w, "k", "wins");
    expect_int(__builtin_popcount(publishers(w, "k")), 3); /* two holders, and the loser */
    expect_true((publishers(w, "k") & 1u) != 0);
    world_run(w, WORLD_S);
    expect_uint(publishers(w, "k") & 1u, 0);
    world_close(w);
}

GB_TEST(shared_reports, a_loser_reports_when_it_leaves)
{
    world *w = open_with_loser(t);
    leave(w, 0);
    world_run(w, 500 * WORLD_MS);
    expect_uint(count_copies(w, 0, GB_SUMMARY_REPORT), 2);
    world_close(w);
}

GB_TEST(shared_reports, a_loser_of_many_writes_reports_at_once)
{
    world *w = open_cluster(t, NODES, NODES);
    for (uint32_t i = 0; i < 128; i++) {
        expect_ok(try_set(w, 0, numbered(i), "loses", 0, NULL));
    }
    world_run(w, 10 * WORLD_MS);
    for (uint32_t i = 0; i < 128; i += 2) {
        expect_ok(try_set(w, 1, numbered(i), "wins", 0, NULL));
    }
    world_run(w, 10 * WORLD_MS);
    expect_true(count_held(w, 0, 0, GB_SUMMARY_REPORT) > 0);
    world_close(w);
}

GB_TEST(shared_reports, concurrent_writes_cause_no_full_summary_with_any_heartbeat_interval)
{
    static const char *const intervals[] = {"2s", "100ms"};
    for (size_t c = 0; c < sizeof intervals / sizeof *intervals; c++) {
        world *w = open_cluster(t, NODES, NODES);
        configure(w, 0, "Cluster.HeartbeatInterval", intervals[c]);
        configure(w, 0, "Cluster.GossipInterval", "100ms");
        expect_ok(try_set(w, 0, "k", "loses", 0, NULL));
        expect_ok(try_set(w, 1, "k", "wins", 0, NULL));
        world_run(w, 15 * WORLD_S);
        expect_everywhere(w, "k", "wins");
        for (uint32_t i = 0; i < NODES; i++) {
            expect_uint(count_copies(w, i, GB_SUMMARY_FULL), 0);
            expect_uint(gb_values_of(engine(w, i))->history.unshared.len, 0);
        }
        world_close(w);
    }
}

GB_TEST(shared_reports, the_marker_leaves_with_a_write_that_comes_shortly_before_it_is_due)
{
    world *w = open_cluster(t, NODES, NODES);
    const gb_reissue *reissue = NULL;
    for (uint32_t i = 0; i < 4; i++) {
        world_run(w, 900 * WORLD_MS);
        expect_ok(try_set(w, 0, "k", numbered(i), 0, NULL));
        reissue = &gb_values_of(engine(w, 0))->reissue;
        expect_uint(reissue->marked_at, w->now);
    }
    set(w, 0, "k", "too soon");
    gb_time_us marked_at = reissue->marked_at;
    world_run(w, WORLD_S);
    expect_uint(reissue->marked_at, marked_at + WORLD_S);
    world_close(w);
}
