/* SPDX-License-Identifier: Apache-2.0 */
/* Trees that follow the tag `zone`: how often they cross, and how they survive failures. */
#include "caller.h"

#include "engine/core/context.h"
#include "engine/membership/self.h"
#include "engine/overlay/zones.h"
#include "engine/replication/graft.h"
#include "engine/replication/tree.h"
#include "state/map.h"

#include <stdio.h>
#include <string.h>

/* Long enough for the members to settle, and for every fault to end. */
#define CALM (6 * WORLD_S)

typedef struct cluster {
    caller calls; /* first, because the world's hooks get its address */
    world *world;
    uint32_t count;
    uint32_t zones[WORLD_NODES_MAX]; /* 0: none */
    /* Of the latest update or query: */
    uint32_t writer;
    uint32_t number;
    char value[32];
    uint32_t copies;
    uint32_t crossings;
    uint32_t paths[WORLD_NODES_MAX]; /* the crossings on the path to a node */
    bool is_entry[WORLD_NODES_MAX];
    bool is_exit[WORLD_NODES_MAX];
} cluster;

static void on_send(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    cluster *c = user;
    size_t size = strlen(c->value);
    for (size_t at = 0; size > 0 && at + size <= bytes.len; at++) {
        if (memcmp(bytes.base + at, c->value, size) == 0) {
            bool crosses = c->zones[from] != c->zones[to];
            c->copies++;
            c->crossings += crosses ? 1 : 0;
            c->paths[to] = c->paths[from] + (crosses ? 1 : 0);
            c->is_exit[from] = c->is_exit[from] || crosses;
            c->is_entry[to] = c->is_entry[to] || crosses;
        }
    }
}

static void set_zone(cluster *c, uint32_t index, uint32_t zone)
{
    gb_test *t = c->world->test;
    gb_engine *e = c->world->nodes[index].engine;
    char name[16];
    (void)snprintf(name, sizeof name, "z%u", (unsigned)zone);
    gb_slice key = gb_slice_from_str("zone");
    expect_ok(zone == 0 ? gb_engine_delete_tag(e, c->world->now, key)
                        : gb_engine_set_tag(e, c->world->now, key, gb_slice_from_str(name)));
    c->zones[index] = zone;
    world_flush(c->world, index);
}

/* The nodes take turns in `zone_count` zones. */
static void cluster_open(cluster *c, gb_test *t, world_options options, uint32_t zone_count)
{
    *c = (cluster){.count = options.node_count};
    options.on_send = on_send;
    caller_open(&c->calls, t, options, 0, 0);
    c->world = c->calls.world;
    for (uint32_t i = 0; zone_count > 0 && i < c->count; i++) {
        set_zone(c, i, 1 + i % zone_count);
    }
    world_run(c->world, CALM);
}

static void cluster_close(cluster *c)
{
    world_check(c->world);
    world_close(c->world);
}

static bool is_running(const cluster *c, uint32_t index)
{
    return c->world->nodes[index].engine != NULL && !c->world->nodes[index].is_frozen;
}

static bool is_everywhere(world *w, void *user)
{
    const cluster *c = user;
    for (uint32_t i = 0; i < c->count; i++) {
        if (is_running(c, i) && !world_has(w, i, c->writer, "k", c->value)) {
            return false;
        }
    }
    return true;
}

static void begin_counting(cluster *c, uint32_t writer)
{
    c->writer = writer;
    c->copies = 0;
    c->crossings = 0;
    memset(c->paths, 0, sizeof c->paths);
    memset(c->is_entry, 0, sizeof c->is_entry);
    memset(c->is_exit, 0, sizeof c->is_exit);
    (void)snprintf(c->value, sizeof c->value, "the value %u.", (unsigned)++c->number);
}

/* An update must reach all running nodes within `bound`. Returns its crossings. */
static uint32_t update(cluster *c, uint32_t writer, uint64_t bound)
{
    gb_test *t = c->world->test;
    begin_counting(c, writer);
    world_set(c->world, writer, "k", c->value);
    expect_true(world_run_until(c->world, is_everywhere, c, bound));
    world_run(c->world, 100 * WORLD_MS);
    return c->crossings;
}

/* Each node's update comes by push alone, without a duplicate, and enters each zone once. */
static void expect_trees(cluster *c, uint32_t zone_count)
{
    gb_test *t = c->world->test;
    uint32_t running = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        running += is_running(c, i) ? 1 : 0;
    }
    for (uint32_t i = 0; i < c->count; i++) {
        if (is_running(c, i)) {
            expect_uint(update(c, i, 10 * WORLD_MS), zone_count - 1);
            expect_uint(c->copies, running - 1);
        }
    }
}

/* Whether the running nodes have noticed all failures. None of them may be declared dead. */
static bool are_deaths_known(const cluster *c)
{
    gb_test *t = c->world->test;
    bool are_known = true;
    for (uint32_t i = 0; i < c->count; i++) {
        for (uint32_t k = 0; is_running(c, i) && k < c->count; k++) {
            gb_member member;
            expect_true(gb_engine_member(c->world->nodes[i].engine,
                                         gb_slice_from_str(c->world->nodes[k].name), &member));
            expect_false(is_running(c, k) && member.status == GB_STATUS_DEAD);
            are_known = are_known && (is_running(c, k) || member.status == GB_STATUS_DEAD);
        }
    }
    return are_known;
}

static void wait_for_deaths(cluster *c)
{
    gb_test *t = c->world->test;
    for (gb_time_us end = c->world->now + 40 * WORLD_S; !are_deaths_known(c);) {
        expect_true(c->world->now < end);
        world_run(c->world, 250 * WORLD_MS);
    }
    /* Packets that wait for a frozen node make the world slow. */
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->world->nodes[i].is_frozen) {
            world_kill(c->world, i);
        }
    }
    world_run(c->world, CALM);
    expect_true(are_deaths_known(c));
}

GB_TEST(zones, an_update_enters_each_zone_once)
{
    /* The smallest cluster, a mesh, a size at which only some nodes keep the mesh, and rings. */
    static const uint32_t sizes[] = {4, 12, 18, 48};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        cluster c;
        cluster_open(&c, t, (world_options){.node_count = sizes[i]}, 3);
        expect_trees(&c, 3);
        for (uint32_t k = 0; k < c.count; k++) {
            expect_true(c.paths[k] <= 1);
        }
        cluster_close(&c);
    }
}

GB_TEST(zones, queries_and_trace_marks_follow_the_same_tree)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 30}, 3);
    begin_counting(&c, 7);
    expect_ok(gb_engine_trace(c.world->nodes[7].engine, c.world->now, gb_slice_from_str(c.value)));
    world_flush(c.world, 7);
    world_run(c.world, 100 * WORLD_MS);
    expect_uint(c.copies, 29);
    expect_uint(c.crossings, 2);
    bool entries[WORLD_NODES_MAX];
    memcpy(entries, c.is_entry, sizeof entries);

    begin_counting(&c, 7);
    gb_call event = {.kind = GB_CALL_EVENT, .payload = gb_slice_from_str(c.value)};
    expect_ok(caller_call(&c.calls, 7, event));
    expect_uint(c.copies, 29);
    expect_uint(c.crossings, 2);
    expect_true(memcmp(entries, c.is_entry, sizeof entries) == 0);

    /* The route avoids an entry that has failed. */
    uint32_t entry = 0;
    while (!entries[entry]) {
        entry++;
    }
    world_kill(c.world, entry);
    (void)caller_call(&c.calls, 7, (gb_call){.kind = GB_CALL_QUERY});
    for (uint32_t i = 0; i < c.count; i++) {
        expect_uint(c.calls.runs[i], i == entry ? 0 : 1);
    }
    cluster_close(&c);
}

GB_TEST(zones, backups_repair_the_silent_failure_of_any_one_node)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 24}, 3);
    for (uint32_t i = 1; i < c.count; i++) {
        c.world->nodes[i].is_frozen = true;
        (void)update(&c, 0, 150 * WORLD_MS);
        c.world->nodes[i].is_frozen = false;
        world_run(c.world, 4 * WORLD_S);
        /* The GRAFTs have been undone, and the tree's own links were not pruned. */
        expect_uint(update(&c, 0, 10 * WORLD_MS), 2);
        expect_uint(c.copies, c.count - 1);
    }
    cluster_close(&c);
}

static uint64_t count_i_haves(const cluster *c)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        count += c->world->nodes[i].engine->stats.i_haves_sent;
    }
    return count;
}

GB_TEST(zones, a_quiet_link_adds_no_i_have_to_later_sends)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 12}, 3);
    world_run(c.world, 10 * WORLD_S);
    (void)update(&c, 0, 10 * WORLD_MS);
    world_run(c.world, 200 * WORLD_MS); /* the backup neighbours have announced it */
    uint64_t before = count_i_haves(&c);
    world_run(c.world, 11 * WORLD_S);
    expect_uint(count_i_haves(&c), before);
    cluster_close(&c);
}

GB_TEST(zones, updates_in_another_lane_do_not_postpone_a_graft)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 6}, 3);
    const gb_engine *first = c.world->nodes[0].engine;
    const gb_engine *e = c.world->nodes[1].engine;
    const gb_peer *writer =
        peer_find_live(e, gb_participant_name(first->self), first->self->generation);
    gb_pending_graft graft = {.follows_zones = true};
    graft.awaited[GB_LANE_MEMBERSHIP] =
        gb_map_version(peer_participant(e, writer), GB_LANE_MEMBERSHIP) + 1;
    (void)update(&c, 0, 10 * WORLD_MS);
    (void)update(&c, 0, 10 * WORLD_MS);
    expect_false(graft_is_met(e, &graft, writer));
    set_zone(&c, 0, 2);
    world_run(c.world, CALM);
    expect_true(graft_is_met(e, &graft, writer));
    cluster_close(&c);
}

GB_TEST(zones, the_loss_of_the_crossing_nodes_loses_nothing)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 27}, 3);
    (void)update(&c, 5, 10 * WORLD_MS);
    for (uint32_t i = 0; i < c.count; i++) {
        c.world->nodes[i].is_frozen = i != 5 && (c.is_entry[i] || c.is_exit[i]);
    }
    (void)update(&c, 5, 250 * WORLD_MS);
    wait_for_deaths(&c);
    expect_trees(&c, 3);
    cluster_close(&c);
}

GB_TEST(zones, the_loss_of_a_whole_zone_loses_nothing)
{
    for (int is_silent = 0; is_silent < 2; is_silent++) {
        cluster c;
        cluster_open(&c, t, (world_options){.node_count = 27}, 3);
        for (uint32_t i = 2; i < c.count; i += 3) {
            if (is_silent) {
                c.world->nodes[i].is_frozen = true;
            } else {
                world_kill(c.world, i);
            }
        }
        (void)update(&c, 0, 10 * WORLD_MS);
        wait_for_deaths(&c);
        expect_trees(&c, 2);
        cluster_close(&c);
    }
}

GB_TEST(zones, trees_follow_a_change_of_zone_and_members_without_one_form_their_own)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 30}, 3);
    expect_trees(&c, 3);
    set_zone(&c, 4, 1);
    (void)update(&c, 4, 150 * WORLD_MS);
    world_run(c.world, CALM);
    expect_trees(&c, 3);
    for (uint32_t i = 10; i < 15; i++) {
        set_zone(&c, i, 0);
    }
    world_run(c.world, CALM);
    expect_trees(&c, 4);
    cluster_close(&c);
}

GB_TEST(zones, a_rolling_restart_can_introduce_them)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 9}, 0);
    for (uint32_t i = 0; i < c.count; i++) {
        world_kill(c.world, i);
        c.world->nodes[i].is_join_deferred = true;
        world_start(c.world, i, 0);
        set_zone(&c, i, 1 + i % 3);
        gb_engine_join(c.world->nodes[i].engine, c.world->now);
        world_flush(c.world, i);
        expect_true(world_run_until(c.world, world_is_converged, NULL, 30 * WORLD_S));
    }
    world_run(c.world, CALM);
    expect_trees(&c, 3);
    cluster_close(&c);
}

/* After a closed link, a node asks all its peers to push, also those in other zones. */
GB_TEST(zones, the_tree_returns_after_broken_links_under_load)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 24}, 3);
    for (uint32_t step = 0; step < 1000; step++) {
        begin_counting(&c, 0);
        world_set(c.world, 0, "k", c.value);
        world_run(c.world, 5 * WORLD_MS);
        for (uint32_t i = 0; step == 10 && i < c.count * c.count; i++) {
            if (c.is_exit[i / c.count] && c.is_entry[i % c.count]) {
                (void)world_cut_link(c.world, i / c.count, i % c.count);
            }
        }
    }
    expect_uint(c.crossings, 2);
    expect_uint(c.copies, c.count - 1);
    cluster_close(&c);
}

static uint64_t between_regions(uint32_t a, uint32_t b)
{
    return a % 3 == b % 3 ? 0 : 80 * WORLD_MS;
}

/* Announcements and heartbeats from the origin's region name updates that are still on their way.
 */
GB_TEST(zones, a_stream_of_updates_enters_each_distant_region_once)
{
    cluster c;
    world_options options = {.node_count = 24, .jitter_us = 500, .distance_us = between_regions};
    cluster_open(&c, t, options, 3);
    begin_counting(&c, 0);
    const uint32_t count = 2000;
    for (uint32_t i = 0; i < count; i++) {
        char value[64];
        (void)snprintf(value, sizeof value, "%s%u", c.value, (unsigned)i);
        world_set(c.world, 0, "k", value);
        world_run(c.world, WORLD_MS + gb_rng_below(&t->rng, 8 * WORLD_MS));
    }
    world_run(c.world, WORLD_S);
    expect_true(c.crossings <= 2 * count + count / 10);
    expect_true(world_is_converged(c.world, NULL));
    cluster_close(&c);
}

static void expect_plain_trees(cluster *c)
{
    gb_test *t = c->world->test;
    for (uint32_t i = 0; i < c->count; i++) {
        if (is_running(c, i)) {
            expect_null(c->world->nodes[i].engine->rings.zones);
            (void)update(c, i, 10 * WORLD_MS);
        }
    }
}

GB_TEST(zones, a_member_without_the_capability_costs_only_crossings)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 30}, 3);
    expect_trees(&c, 3);
    world_kill(c.world, 9);
    c.world->nodes[9].is_join_deferred = true;
    world_start(c.world, 9, 0);
    gb_engine *old = c.world->nodes[9].engine;
    old->rings.ignores_zones = true;
    expect_ok(engine_publish_self(old));
    gb_engine_join(old, c.world->now);
    set_zone(&c, 9, 1);
    world_run(c.world, CALM);
    expect_plain_trees(&c);
    expect_true(c.crossings > 2);

    world_kill(c.world, 9);
    world_run(c.world, 2 * CALM);
    expect_trees(&c, 3);
    cluster_close(&c);
}

GB_TEST(zones, one_zone_or_one_for_each_member_changes_nothing)
{
    static const uint32_t zone_counts[] = {0, 1, 24};
    for (size_t i = 0; i < sizeof zone_counts / sizeof *zone_counts; i++) {
        cluster c;
        cluster_open(&c, t, (world_options){.node_count = 24}, zone_counts[i]);
        expect_plain_trees(&c);
        cluster_close(&c);
    }
}

GB_TEST(zones, many_small_zones_add_few_links)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 40}, 17);
    expect_trees(&c, 17);
    for (uint32_t i = 0; i < c.count; i++) {
        uint32_t wanted = 0;
        for (uint32_t slot = 0; slot < c.count; slot++) {
            wanted += peer_at(c.world->nodes[i].engine, slot)->is_wanted ? 1 : 0;
        }
        expect_true(wanted <= 2 * (GB_RING_COUNT + ZONE_RING_COUNT));
    }
    cluster_close(&c);
}

GB_TEST(zones, members_behind_nat_get_every_update)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 8, .has_traversal = true}, 3);
    for (uint32_t i = 0; i < c.count; i++) {
        expect_true(zones_are_current(c.world->nodes[i].engine));
        (void)update(&c, i, 10 * WORLD_MS);
    }
    cluster_close(&c);
}

/* A link of the node that is outside its rings, as that of a visit; or NULL. */
static gb_link *spare_link(const gb_engine *e)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        if (link_is_member(link_of(node)) && !link_of(node)->peer->is_wanted) {
            return link_of(node);
        }
    }
    return NULL;
}

GB_TEST(zones, the_end_of_a_spare_link_that_repaired_a_tree_adds_no_crossing)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 24}, 3);
    (void)update(&c, 0, 10 * WORLD_MS);
    world_run(c.world, CALM);
    gb_engine *e = c.world->nodes[1].engine;
    for (gb_time_us end = c.world->now + 600 * WORLD_S; spare_link(e) == NULL;) {
        expect_true(c.world->now < end);
        world_run(c.world, 100 * WORLD_MS);
    }
    gb_peer *writer = peer_at(e, world_participant(c.world, 1, 0)->slot);
    writer->parent_link = spare_link(e)->id;
    writer->news_ms = (uint16_t)(short_ms(e) - 2000);
    spare_link(e)->is_parent = true;
    world_run(c.world, 2 * WORLD_S);
    expect_uint(update(&c, 0, 10 * WORLD_MS), 2);
    expect_uint(c.copies, c.count - 1);
    cluster_close(&c);
}
