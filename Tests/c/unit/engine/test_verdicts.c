/* SPDX-License-Identifier: Apache-2.0 */
/* A node without a detector, and verdicts that may be outdated. */
#include "foe.h"

#define TARGET "target"

/* The engine has a link to an observer, which gossips about the member TARGET. */
typedef struct scene {
    foe f;
    uint64_t observer_version;
    uint8_t dial_result; /* how each dial ends, half a second after it began */
    uint32_t dials_ended;
} scene;

static const gb_node_record target_record = {
    .instance = 77,
    .address_count = 1,
    .addresses = {{.scope = GB_SCOPE_LOCAL, .host = {(const uint8_t *)"there", 5}, .port = 1}}};

static uint8_t target_status(scene *s)
{
    gb_member member = {.status = UINT8_MAX};
    (void)gb_engine_member(s->f.engine, gb_slice_from_str(TARGET), &member);
    return member.status;
}

static void pass(scene *s, uint64_t us)
{
    gb_test *t = s->f.t;
    for (uint64_t passed = 0; passed < us; passed += WORLD_S / 2) {
        wait(&s->f, WORLD_S / 2);
        if (s->f.dials > s->dials_ended) {
            s->dials_ended = s->f.dials;
            gb_engine_closed(s->f.engine, s->f.now, s->f.dial_link, s->dial_result,
                             gb_slice_from_str(""));
        }
        define(&s->f, 0, "observer", 1); /* keeps the link alive */
        say(&s->f);
    }
    expect_false(s->f.is_closed);
}

static void scene_open(gb_test *t, scene *s, uint8_t dial_result)
{
    *s = (scene){.dial_result = dial_result};
    foe_open(t, &s->f, NULL);
    greet(&s->f, "observer", 1);
    define(&s->f, 0, "observer", 1);
    define(&s->f, 1, TARGET, 1);
    tell_node_record(&s->f, 1, &target_record);
    say(&s->f);
}

static void accuse(scene *s, uint8_t flags)
{
    gb_test *t = s->f.t;
    gb_accusation accusation = {.generation = 1, .reason = GB_ACCUSE_SILENT, .flags = flags};
    gb_out value;
    gb_out_init(&value, t->allocator);
    expect_ok(gb_accusation_encode(&value, &accusation));
    tell_delta(&s->f, 0, GB_LANE_MEMBERSHIP, s->observer_version, s->observer_version + 1, "accuse",
               gb_slice_from_str(TARGET), gb_slice_make(value.base, value.len));
    s->observer_version++;
    gb_out_deinit(&value);
    say(&s->f);
}

static void refute(scene *s)
{
    gb_test *t = s->f.t;
    gb_node_record record = target_record;
    record.incarnation = 1;
    gb_out value;
    gb_out_init(&value, t->allocator);
    expect_ok(gb_node_record_encode(&value, &record));
    tell_delta(&s->f, 1, GB_LANE_MEMBERSHIP, 1, 2, "node", gb_slice_from_str("self"),
               gb_slice_make(value.base, value.len));
    gb_out_deinit(&value);
    say(&s->f);
}

/* Packet loss makes dials time out. A router refuses them, and a stale ARP entry fails them. */
static const uint8_t dial_failures[] = {GB_CLOSE_TIMED_OUT, GB_CLOSE_REFUSED, GB_CLOSE_UNREACHABLE};

GB_TEST(verdicts, a_verdict_from_another_partition_waits_for_a_late_refutation)
{
    for (size_t i = 0; i < sizeof dial_failures; i++) {
        scene s;
        scene_open(t, &s, dial_failures[i]);
        pass(&s, 30 * WORLD_S);
        accuse(&s, GB_ACCUSE_VERDICT);
        pass(&s, 9 * WORLD_S);
        expect_uint(target_status(&s), GB_STATUS_SUSPECT);
        refute(&s);
        expect_uint(target_status(&s), GB_STATUS_ALIVE);
        foe_close(&s.f);
    }
}

GB_TEST(verdicts, a_verdict_from_another_partition_counts_if_nothing_refutes_it)
{
    for (size_t i = 0; i < sizeof dial_failures; i++) {
        scene s;
        scene_open(t, &s, dial_failures[i]);
        pass(&s, 30 * WORLD_S);
        accuse(&s, GB_ACCUSE_VERDICT);
        pass(&s, 11 * WORLD_S);
        expect_uint(target_status(&s), GB_STATUS_DEAD);
        foe_close(&s.f);
    }
}

GB_TEST(verdicts, a_tombstone_from_another_partition_waits_for_a_late_refutation)
{
    scene s;
    scene_open(t, &s, GB_CLOSE_TIMED_OUT);
    pass(&s, 30 * WORLD_S);
    define_as(&s.f, 2, TARGET, 1, 0, 1 + s.f.engine->settings.departed_retention_us / WORLD_MS);
    say(&s.f);
    pass(&s, 9 * WORLD_S);
    expect_uint(target_status(&s), GB_STATUS_ALIVE);
    refute(&s);
    pass(&s, 9 * WORLD_S);
    expect_uint(target_status(&s), GB_STATUS_ALIVE);
    foe_close(&s.f);
}

GB_TEST(verdicts, a_verdict_that_follows_its_accusation_counts_after_four_dials)
{
    scene s;
    scene_open(t, &s, GB_CLOSE_TIMED_OUT);
    pass(&s, 30 * WORLD_S);
    accuse(&s, 0);
    pass(&s, 2 * WORLD_S);
    accuse(&s, GB_ACCUSE_VERDICT);
    pass(&s, 3 * WORLD_S);
    expect_uint(target_status(&s), GB_STATUS_DEAD);
    foe_close(&s.f);
}

GB_TEST(verdicts, a_joiner_does_not_wait_for_a_member_that_died_before_it_came)
{
    scene s;
    scene_open(t, &s, GB_CLOSE_TIMED_OUT);
    accuse(&s, GB_ACCUSE_VERDICT);
    pass(&s, 3 * WORLD_S);
    expect_uint(target_status(&s), GB_STATUS_DEAD);
    foe_close(&s.f);
}

/* Opens a link from the member, which sends its HELLO and nothing else. Returns the link. */
static uint64_t target_connects(scene *s)
{
    gb_test *t = s->f.t;
    uint64_t link;
    expect_ok(gb_engine_accepted(s->f.engine, s->f.now, GB_ROLE_MEMBER, gb_slice_from_str("there"),
                                 999, &link));
    gb_hello hello = hello_of(TARGET, 1);
    expect_ok(gb_hello_encode(&s->f.out, GB_FRAME_HELLO, 0, &hello));
    gb_engine_received(s->f.engine, s->f.now, link, gb_slice_make(s->f.out.base, s->f.out.len));
    gb_out_clear(&s->f.out);
    drain(&s->f);
    return link;
}

GB_TEST(verdicts, a_stalled_link_does_not_confirm_a_verdict_from_another_partition)
{
    scene s;
    scene_open(t, &s, GB_CLOSE_TIMED_OUT);
    pass(&s, 30 * WORLD_S);
    (void)target_connects(&s);
    pass(&s, 3 * WORLD_S);
    accuse(&s, GB_ACCUSE_VERDICT);
    pass(&s, 9 * WORLD_S);
    expect_uint(target_status(&s), GB_STATUS_SUSPECT);
    pass(&s, 2 * WORLD_S);
    expect_uint(target_status(&s), GB_STATUS_DEAD);
    foe_close(&s.f);
}

GB_TEST(verdicts, a_member_that_was_heard_after_the_verdict_has_time_to_refute)
{
    scene s;
    scene_open(t, &s, GB_CLOSE_TIMED_OUT);
    pass(&s, 30 * WORLD_S);
    accuse(&s, 0);
    accuse(&s, GB_ACCUSE_VERDICT);
    pass(&s, WORLD_S);
    gb_engine_closed(s.f.engine, s.f.now, target_connects(&s), GB_CLOSE_RESET,
                     gb_slice_from_str(""));
    pass(&s, 9 * WORLD_S);
    expect_uint(target_status(&s), GB_STATUS_SUSPECT);
    pass(&s, 2 * WORLD_S);
    expect_uint(target_status(&s), GB_STATUS_DEAD);
    foe_close(&s.f);
}
