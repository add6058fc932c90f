/* SPDX-License-Identifier: Apache-2.0 */
/* Messages that arrive late must not bring back a member that is dead or forgotten. */
#include "foe.h"

#include "engine/membership/forget.h"

#define GONE "gone"
#define GONE_INCARNATION 2

static uint8_t gone_status(foe *f)
{
    gb_member member = {.status = UINT8_MAX};
    (void)gb_engine_member(f->engine, gb_slice_from_str(GONE), &member);
    return member.status;
}

/* The peer on the current link still lists the member as live, and sends its record. */
static void gossip_about_gone(foe *f)
{
    gb_node_record record = {.instance = 77, .incarnation = GONE_INCARNATION};
    define_as(f, 1, GONE, 1, GONE_INCARNATION, 0);
    tell_node_record(f, 1, &record);
    say(f);
}

/* An engine without a detector, which has adopted proof that the member crashed. */
static void open_with_dead_member(gb_test *t, foe *f)
{
    foe_open(t, f, NULL);
    greet(f, "observer", 1);
    define(f, 0, "observer", 1);
    gossip_about_gone(f);
    gb_accusation verdict = {.generation = 1,
                             .incarnation = GONE_INCARNATION,
                             .reason = GB_ACCUSE_CRASHED,
                             .flags = GB_ACCUSE_VERDICT};
    gb_out value;
    gb_out_init(&value, t->allocator);
    expect_ok(gb_accusation_encode(&value, &verdict));
    tell_delta(f, 0, GB_LANE_MEMBERSHIP, 0, 1, "accuse", gb_slice_from_str(GONE),
               gb_slice_make(value.base, value.len));
    gb_out_deinit(&value);
    say(f);
    expect_uint(gone_status(f), GB_STATUS_DEAD);
}

static void open_with_forgotten_member(gb_test *t, foe *f)
{
    open_with_dead_member(t, f);
    expect_ok(gb_engine_forget(f->engine, f->now, gb_slice_from_str(GONE)));
    wait(f, WORLD_S);
    expect_uint(gone_status(f), UINT8_MAX);
}

static void answer_welcome(foe *f)
{
    define_as(f, 0, GONE, 1, GONE_INCARNATION, 0);
    say(f);
}

/* A relay whose link has stalled delivers a HELLO seconds after its sender has died. */
GB_TEST(tombstones, a_late_hello_does_not_let_others_bring_a_forgotten_member_back)
{
    foe f;
    open_with_forgotten_member(t, &f);
    greet(&f, GONE, 1);
    greet(&f, "outdated", 1);
    gossip_about_gone(&f);
    expect_uint(gone_status(&f), UINT8_MAX);
    foe_close(&f);
}

GB_TEST(tombstones, a_forgotten_member_returns_when_it_answers_the_welcome)
{
    foe f;
    open_with_forgotten_member(t, &f);
    greet(&f, GONE, 1);
    expect_uint(f.frames[GB_FRAME_WELCOME], 2);
    answer_welcome(&f);
    gb_node_record record = {.instance = 77, .incarnation = GONE_INCARNATION + 1};
    tell_node_record(&f, 0, &record);
    say(&f);
    expect_uint(gone_status(&f), GB_STATUS_ALIVE);
    foe_close(&f);
}

GB_TEST(tombstones, a_late_hello_does_not_revive_a_dead_member)
{
    foe f;
    open_with_dead_member(t, &f);
    greet(&f, GONE, 1);
    expect_uint(gone_status(&f), GB_STATUS_DEAD);
    answer_welcome(&f);
    expect_true(gone_status(&f) < GB_STATUS_DEAD);
    foe_close(&f);
}

/* A member that returns is known with incarnation 0 until its record arrives. */
GB_TEST(tombstones, a_member_that_is_forgotten_twice_keeps_the_greater_incarnation)
{
    foe f;
    open_with_forgotten_member(t, &f);
    greet(&f, "other", 1);
    define_as(&f, 1, GONE, 1, GONE_INCARNATION + 1, 0);
    define_as(&f, 2, GONE, 1, 0, FORGET_DEPARTED);
    say(&f);
    wait(&f, WORLD_S);
    expect_null(gb_map_find(f.engine->map, gb_slice_from_str(GONE)));
    greet(&f, "outdated", 1);
    gossip_about_gone(&f);
    expect_uint(gone_status(&f), UINT8_MAX);
    foe_close(&f);
}

/* A peer names a greater incarnation, but forgets the member before it has sent the record. */
static void open_with_reported_refutation(gb_test *t, foe *f)
{
    open_with_forgotten_member(t, f);
    uint64_t observer_link = f->link;
    greet(f, "informed", 1);
    define_as(f, 1, GONE, 1, GONE_INCARNATION + 1, 0);
    say(f);
    f->link = observer_link;
}

GB_TEST(tombstones, a_reported_refutation_does_not_admit_the_record_from_before_it)
{
    foe f;
    open_with_reported_refutation(t, &f);
    greet(&f, "outdated", 1);
    gossip_about_gone(&f);
    expect_uint(gone_status(&f), UINT8_MAX);
    foe_close(&f);
}

GB_TEST(tombstones, a_reported_refutation_does_not_revive_an_index_from_before_it)
{
    foe f;
    open_with_reported_refutation(t, &f);
    gb_node_record record = {.instance = 77, .incarnation = GONE_INCARNATION};
    tell_node_record(&f, 1, &record);
    say(&f);
    expect_uint(gone_status(&f), UINT8_MAX);
    foe_close(&f);
}

GB_TEST(tombstones, every_peer_counts_again_once_the_refutation_has_arrived)
{
    foe f;
    open_with_reported_refutation(t, &f);
    uint64_t observer_link = f.link;
    greet(&f, "other", 1);
    gb_node_record record = {.instance = 77, .incarnation = GONE_INCARNATION + 1};
    define_as(&f, 1, GONE, 1, GONE_INCARNATION + 1, 0);
    tell_node_record(&f, 1, &record);
    say(&f);
    expect_uint(gone_status(&f), GB_STATUS_ALIVE);
    f.link = observer_link;
    tell_delta(&f, 1, GB_LANE_USER, 0, 1, "g", gb_slice_from_str("k"), gb_slice_from_str("v"));
    say(&f);
    const gb_participant *p = gb_map_find(f.engine->map, gb_slice_from_str(GONE));
    expect_uint(gb_map_version(p, GB_LANE_USER), 1);
    foe_close(&f);
}
