/* SPDX-License-Identifier: Apache-2.0 */
/* Where room is scarce: on a link, in the map, in the queue of events. */
#include "foe.h"

#include "engine/core/link.h"
#include "engine/core/peer_versions.h"

#include <stdio.h>
#include <string.h>

/* `count` keys of `size` bytes of participant `index`, after version `from`, said on `link`. */
static void tell_keys(foe *f, uint64_t link, uint32_t index, uint64_t from, uint32_t count,
                      size_t size)
{
    gb_test *t = f->t;
    static uint8_t value[GB_CHUNK_SIZE];
    gb_deltas_writer w;
    gb_deltas_begin(&w, &f->out, index, GB_LANE_USER, from, 0, GB_FRAME_PAYLOAD_MAX);
    for (uint32_t i = 0; i < count; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%llu", (unsigned long long)(from + i));
        gb_delta delta = {.version = from + i + 1,
                          .type = GB_VALUE_BYTES,
                          .group = gb_slice_from_str("g"),
                          .key = gb_slice_from_str(key),
                          .value = gb_slice_make(value, size)};
        expect_true(gb_deltas_try_add(&w, &delta));
    }
    expect_ok(gb_deltas_end(&w, from + count, from + count, 0));
    gb_engine_received(f->engine, f->now, link, gb_slice_make(f->out.base, f->out.len));
    gb_out_clear(&f->out);
    drain(f);
}

static void tell_record(foe *f, uint32_t index, uint8_t flags, uint64_t incarnation)
{
    gb_node_record record = {.instance = 77, .flags = flags, .incarnation = incarnation};
    tell_node_record(f, index, &record);
}

static void ask(foe *f, uint32_t index)
{
    gb_test *t = f->t;
    gb_lane_entry pull = {.index = index, .lane = GB_LANE_USER};
    expect_ok(gb_lane_list_encode(&f->out, GB_FRAME_PULL, &pull, 1));
    say(f);
}

static bool is_waiting(const foe *f, const char *name)
{
    const gb_participant *p = gb_map_find(gb_engine_map(f->engine), gb_slice_from_str(name));
    const gb_know *know = know_find(link_find(f->engine, f->link), p->slot);
    return know != NULL && know->queued != 0;
}

/* The link takes a chunk while the writer adds more than that. */
GB_TEST(room, a_lane_that_grows_faster_than_its_link_holds_up_no_large_one)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "writer", 1);
    uint64_t writer = f.link;
    define(&f, 0, "busy", 1);
    define(&f, 1, "large", 1);
    say(&f);
    tell_keys(&f, writer, 0, 0, 1, 100);
    tell_keys(&f, writer, 1, 0, 40, 30000);

    greet(&f, "reader", 1);
    define(&f, 0, "busy", 1);
    define(&f, 1, "large", 1);
    say(&f);
    f.is_deaf = true;
    ask(&f, 1);
    ask(&f, 0);
    expect_true(is_waiting(&f, "large") && is_waiting(&f, "busy"));
    uint64_t version = 1;
    uint32_t turns = 0;
    while (is_waiting(&f, "large") && turns < 100) {
        tell_keys(&f, writer, 0, version, 3, 30000);
        version += 3;
        size_t queued = link_find(f.engine, f.link)->queued;
        gb_engine_sent(f.engine, f.now, f.link, queued < GB_CHUNK_SIZE ? queued : GB_CHUNK_SIZE);
        drain(&f);
        turns++;
    }
    expect_true(turns < 60); /* 1.2 MB in chunks of 64 KiB, every second one */
    expect_true(is_waiting(&f, "busy"));
    foe_close(&f);
}

GB_TEST(room, who_departed_longest_ago_gives_way_to_newcomers)
{
    gb_engine_options options = {.participant_count_max = 20};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "teller", 1);
    for (uint32_t i = 0; i < 18; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "left-%u", i);
        define(&f, i, name, 1);
        tell_record(&f, i, GB_NODE_RECORD_LEFT, 0);
        say(&f);
        wait(&f, 100 * WORLD_MS);
    }
    gb_map *map = gb_engine_map(f.engine);
    expect_uint(gb_map_participant_count(map), 20);
    greet(&f, "newcomer", 1);
    expect_uint(f.frames[GB_FRAME_REJECT], 0);
    expect_not_null(gb_map_find(map, gb_slice_from_str("newcomer")));
    expect_null(gb_map_find(map, gb_slice_from_str("left-0")));
    expect_not_null(gb_map_find(map, gb_slice_from_str("left-17")));
    expect_uint(f.events[GB_EVENT_LIMIT], 0);
    /* Others, who have room, do not bring it back. */
    define_as(&f, 0, "left-0", 1, 0, 100);
    say(&f);
    expect_null(gb_map_find(map, gb_slice_from_str("left-0")));
    foe_close(&f);
}

GB_TEST(room, a_crowd_of_keys_that_goes_at_one_stroke_is_told_as_a_loss)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "teller", 1);
    define(&f, 0, "rich", 1);
    say(&f);
    uint32_t count = GB_EVENTS_MAX + 1000;
    for (uint32_t at = 0; at < count; at += 1000) {
        tell_keys(&f, f.link, 0, at, count - at < 1000 ? count - at : 1000, 1);
    }
    expect_uint(f.events[GB_EVENT_DELTA], count);
    expect_uint(f.events[GB_EVENT_LAGGED], 0);
    define(&f, 0, "rich", 2); /* it restarted */
    tell_record(&f, 0, 0, 0);
    say(&f);
    expect_true(f.events[GB_EVENT_DELTA] <= count + GB_EVENTS_MAX);
    expect_uint(f.events[GB_EVENT_LAGGED], 1);
    foe_close(&f);
}

/* Who told of it held it for dead; its refutation was faster than its first record. */
GB_TEST(room, a_newcomer_takes_nobody_for_dead_who_has_refuted)
{
    gb_engine_options options = {.has_detector = true};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "teller", 1);
    define_as(&f, 0, "alive", 1, 3, 100);
    define_as(&f, 1, "gone", 1, 3, 100);
    say(&f);
    tell_record(&f, 0, GB_NODE_RECORD_HAS_DETECTOR, 4);
    tell_record(&f, 1, GB_NODE_RECORD_HAS_DETECTOR, 3);
    say(&f);
    gb_member member;
    expect_true(gb_engine_member(f.engine, gb_slice_from_str("alive"), &member));
    expect_uint(member.status, GB_STATUS_ALIVE);
    expect_true(gb_engine_member(f.engine, gb_slice_from_str("gone"), &member));
    expect_uint(member.status, GB_STATUS_DEAD);
    foe_close(&f);
}

GB_TEST(room, a_restarted_member_that_is_reaped_before_its_record_arrives_is_reported)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "teller", 1);
    define(&f, 0, "gone", 1);
    tell_record(&f, 0, 0, 0);
    say(&f);
    uint64_t before = f.events[GB_EVENT_MEMBER];
    define_as(&f, 0, "gone", 2, 0, UINT32_MAX);
    say(&f);
    f.now += WORLD_S;
    gb_engine_tick(f.engine, f.now);
    drain(&f);
    expect_null(gb_map_find(gb_engine_map(f.engine), gb_slice_from_str("gone")));
    expect_uint(f.events[GB_EVENT_MEMBER], before + 1);
    foe_close(&f);
}
