/* SPDX-License-Identifier: Apache-2.0 */
/* Peers that are broken or mean well with nobody: one engine, and frames made by hand. */
#include "foe.h"

#include "engine/core/link.h"

#include "engine/membership/verdicts.h"

#include <stdio.h>
#include <string.h>

static void tell_accusation_as(foe *f, uint64_t from, uint64_t to, gb_slice target,
                               gb_accusation accusation)
{
    gb_test *t = f->t;
    gb_out value;
    gb_out_init(&value, t->allocator);
    expect_ok(gb_accusation_encode(&value, &accusation));
    tell_delta(f, 0, GB_LANE_MEMBERSHIP, from, to, "accuse", target,
               gb_slice_make(value.base, value.len));
    gb_out_deinit(&value);
}

static void tell_accusation(foe *f, uint64_t from, uint64_t to, gb_slice target,
                            uint64_t generation, uint64_t incarnation)
{
    tell_accusation_as(f, from, to, target,
                       (gb_accusation){.generation = generation,
                                       .incarnation = incarnation,
                                       .reason = GB_ACCUSE_SILENT});
}

/* Whoever greeted becomes a member by its record, at these addresses. */
static void tell_record(foe *f, uint32_t index, const char *name, const gb_address *addresses,
                        uint32_t count)
{
    gb_node_record record = {.instance = 77, .address_count = (uint8_t)count};
    for (uint32_t i = 0; i < count; i++) {
        record.addresses[i] = addresses[i];
    }
    define(f, index, name, 1);
    tell_node_record(f, index, &record);
}

static void set_own(foe *f, const char *key, size_t size)
{
    gb_test *t = f->t;
    static uint8_t value[100000];
    expect_ok(gb_engine_set(f->engine, f->now, GB_LANE_USER, gb_slice_from_str("g"),
                            gb_slice_from_str(key), GB_VALUE_BYTES, gb_slice_make(value, size), 0));
}

/* ---- Floods ------------------------------------------------------------------------------------
 */

GB_TEST(hostile, who_pings_without_reading_is_cut_off)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    f.is_deaf = true;
    uint64_t before = t->counted.bytes;
    for (uint32_t i = 0; i < 4000 && !f.is_closed; i++) {
        for (uint32_t k = 0; k < 500; k++) {
            expect_ok(gb_empty_encode(&f.out, GB_FRAME_PING, k + 1));
        }
        say(&f);
    }
    expect_true(f.is_closed);
    expect_true(t->counted.bytes < before + 16 * 1024 * 1024);
    foe_close(&f);
}

GB_TEST(hostile, pulling_the_same_lane_again_and_again_costs_one_place_in_the_queue)
{
    foe f;
    foe_open(t, &f, NULL);
    set_own(&f, "k", 100000);
    drain(&f);
    greet(&f, "evil", 1);
    define(&f, 7, "victim", 5);
    say(&f);
    f.is_deaf = true;
    for (uint32_t i = 0; i < 6; i++) { /* fill the window */
        gb_lane_entry pull = {.index = 7, .lane = GB_LANE_USER};
        expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_PULL, &pull, 1));
        say(&f);
    }
    uint64_t before = t->counted.bytes;
    static gb_lane_entry pulls[1000];
    for (uint32_t i = 0; i < 1000; i++) {
        pulls[i] = (gb_lane_entry){.index = 7, .lane = GB_LANE_USER};
    }
    for (uint32_t i = 0; i < 50; i++) {
        expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_PULL, pulls, 1000));
        say(&f);
    }
    expect_true(t->counted.bytes < before + 64 * 1024);
    foe_close(&f);
}

GB_TEST(hostile, probes_for_one_peer_are_bounded_and_leave_dials_for_others)
{
    gb_engine_options options = {.has_detector = true};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "evil", 1);
    /* Somebody with an address that nobody answers at. */
    gb_address there = {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("there"), .port = 2};
    tell_record(&f, 1, "far", &there, 1);
    say(&f);
    for (uint32_t i = 0; i < 2000; i++) {
        gb_probe probe = {.name = gb_slice_from_str("far"), .generation = 1};
        expect_ok(gb_probe_encode(&f.out, i + 1, &probe));
    }
    say(&f);
    expect_true(f.dials <= GB_DIALS_MAX / 2 + 2);
    expect_true(f.frames[GB_FRAME_PROBE_RESULT] >= 2000 - GB_PROBES_PER_LINK_MAX);
    expect_uint(f.last_outcome, GB_PROBE_UNREACHABLE);
    wait(&f, 2 * WORLD_S);
    expect_uint(f.frames[GB_FRAME_PROBE_RESULT], 2000); /* each has its answer */
    gb_engine_check(f.engine);
    foe_close(&f);
}

GB_TEST(hostile, a_probe_for_the_node_itself_is_answered_without_a_dial)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    static const uint64_t generations[] = {4, 5, 6};
    static const uint8_t outcomes[] = {GB_PROBE_NEWER_GENERATION, GB_PROBE_ANSWERED,
                                       GB_PROBE_OTHER_IDENTITY};
    for (uint32_t i = 0; i < 3; i++) {
        gb_probe probe = {.name = gb_slice_from_str("victim"), .generation = generations[i]};
        expect_ok(gb_probe_encode(&f.out, i + 1, &probe));
        say(&f);
        expect_uint(f.last_outcome, outcomes[i]);
    }
    expect_uint(f.dials, 0);
    foe_close(&f);
}

GB_TEST(hostile, an_index_of_every_name_is_fast_and_gives_way_to_those_who_are_there)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    for (uint32_t i = 0; i < GB_PARTICIPANTS_MAX; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "ghost-%u", i);
        define(&f, i, name, 1);
    }
    gb_engine_received(f.engine, f.now, f.link, gb_slice_make(f.out.base, f.out.len));
    gb_out_clear(&f.out);
    drain(&f);
    gb_engine_stats stats;
    expect_uint(gb_map_participant_count(gb_engine_map(f.engine)), GB_PARTICIPANTS_MAX);
    expect_true(f.events[GB_EVENT_LIMIT] <= 1);
    wait(&f, 61 * WORLD_S); /* nothing came of them, and the link is silent */
    expect_true(f.is_closed);
    greet(&f, "honest", 1);
    expect_uint(f.frames[GB_FRAME_REJECT], 0);
    gb_engine_read_stats(f.engine, &stats);
    expect_uint(stats.links_open, 1);
    foe_close(&f);
}

GB_TEST(hostile, i_haves_of_everything_are_remembered_once_each)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    static gb_lane_entry entries[4000];
    for (uint32_t i = 0; i < 4000; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "ghost-%u", i);
        define(&f, i, name, 1);
        entries[i] = (gb_lane_entry){.index = i, .lane = GB_LANE_USER, .version = UINT64_MAX - i};
    }
    say(&f);
    for (uint32_t round = 0; round < 20; round++) {
        expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_I_HAVE, entries, 4000));
        say(&f);
    }
    expect_true(f.engine->tree.graft_count <= 4000);
    wait(&f, 50 * WORLD_MS);
    expect_true(f.frames[GB_FRAME_GRAFT] >= 1);
    foe_close(&f);
}

/* ---- Numbers at their ends ---------------------------------------------------------------------
 */

GB_TEST(hostile, versions_at_the_end_of_their_range_do_no_harm)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    gb_slice key = gb_slice_from_str("k");
    define(&f, 0, "evil", 1);
    define(&f, 1, "other", 1);
    tell_delta(&f, 0, GB_LANE_USER, 0, UINT64_MAX, "g", key, key);
    tell_delta(&f, 1, GB_LANE_USER, 0, UINT64_MAX - 1, "g", key, key);
    tell_delta(&f, 1, GB_LANE_USER, UINT64_MAX - 1, UINT64_MAX, "g", key, key);
    tell_delta(&f, 1, GB_LANE_USER, 5, 6, "g", key, key);
    say(&f);
    gb_digest_writer w;
    gb_digest_begin(&w, &f.out, GB_FRAME_SYN, 9, 1);
    gb_digest_entry entry = {.index = 1, .lane_mask = GB_LANES_ALL};
    for (uint32_t lane = 0; lane < GB_LANE_COUNT; lane++) {
        entry.version[lane] = UINT64_MAX;
    }
    gb_digest_put_entries(&w, &entry, 1);
    expect_ok(gb_digest_end(&w));
    expect_ok(gb_graft_encode(&f.out, &entry, 1));
    gb_lane_entry pull = {
        .index = 1, .lane = GB_LANE_USER, .version = UINT64_MAX, .floor = UINT64_MAX};
    expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_PULL, &pull, 1));
    say(&f);
    wait(&f, 5 * WORLD_S);
    foe_close(&f);
}

GB_TEST(hostile, a_peer_that_withholds_the_own_lane_only_delays_the_greater_generation)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    define(&f, 0, "victim", 5);
    tell_delta(&f, 0, GB_LANE_USER, 0, 9, "g", gb_slice_from_str("k"), gb_slice_from_str("v"));
    for (int second = 0; second < 17 && !f.is_closed; second++) {
        expect_ok(gb_empty_encode(&f.out, GB_FRAME_PING, 1));
        say(&f);
        wait(&f, WORLD_S);
    }
    expect_uint(f.events[GB_EVENT_GENERATION], 1);
    foe_close(&f);
}

GB_TEST(hostile, whoever_knows_more_of_us_than_we_do_makes_us_go_on_under_a_greater_generation)
{
    foe f;
    foe_open(t, &f, NULL);
    set_own(&f, "k", 3);
    greet(&f, "evil", 1);
    define(&f, 0, "victim", 5);
    /* The second frame answers the node's pull of its own lane. */
    for (int i = 0; i < 2; i++) {
        tell_delta(&f, 0, GB_LANE_USER, 0, UINT64_MAX, "g", gb_slice_from_str("k"),
                   gb_slice_from_str("v"));
        say(&f);
    }
    expect_uint(f.events[GB_EVENT_GENERATION], 1);
    expect_true(f.is_closed);
    const gb_participant *self = gb_map_find(gb_engine_map(f.engine), gb_slice_from_str("victim"));
    expect_uint(self->generation, 6);
    expect_not_null(gb_map_get(self, GB_LANE_USER, gb_slice_from_str("g"), gb_slice_from_str("k")));
    foe_close(&f);
}

GB_TEST(hostile, generations_that_leave_no_room_for_a_later_one_are_refused)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", UINT64_MAX);
    expect_uint(f.frames[GB_FRAME_REJECT], 1);
    expect_true(f.is_closed);
    greet(&f, "evil", 1);
    define(&f, 0, "other", UINT64_MAX);
    define(&f, 1, "victim", UINT64_MAX);
    define(&f, 2, "victim", UINT64_MAX - 1);
    /* The greatest that there are: whoever they are claimed for could not start again. */
    define(&f, 3, "other", INT64_MAX);
    define(&f, 4, "victim", INT64_MAX - 1);
    say(&f);
    greet(&f, "known", 7);
    define(&f, 0, "known", INT64_MAX);
    say(&f);
    expect_false(f.is_closed);
    expect_null(gb_map_find(gb_engine_map(f.engine), gb_slice_from_str("other")));
    expect_uint(f.frames[GB_FRAME_PROBE], 0);
    expect_uint(f.engine->own.renew_generation, 0);
    foe_close(&f);
}

GB_TEST(hostile, a_refused_generation_can_be_learned_of_no_further_than_it_makes_sense)
{
    gb_address seed = {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("seed"), .port = 3};
    gb_engine_options options = {.seeds = &seed, .seed_count = 1};
    foe f;
    foe_open(t, &f, &options);
    expect_uint(f.dials, 1);
    f.link = f.dial_link;
    expect_ok(gb_parser_open(t->allocator, GB_FRAME_PAYLOAD_MAX, &f.parser));
    gb_engine_connected(f.engine, f.now, f.link);
    drain(&f);
    gb_notice notice = {.code = GB_EREJECTED_GENERATION, .generation = INT64_MAX};
    expect_ok(gb_notice_encode(&f.out, GB_FRAME_REJECT, 0, &notice));
    say(&f);
    expect_uint(f.events[GB_EVENT_GENERATION], 1);
    expect_uint(f.engine->self->generation, 5 + 2 * ENGINE_GENERATION_LEAP_MAX);
    foe_close(&f);
}

/* It named a far life of somebody who then comes himself, and another one at once. */
GB_TEST(hostile, whoever_a_later_life_is_claimed_of_gets_past_it)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    uint64_t claimed = 5 + ENGINE_GENERATION_LEAP_MAX;
    define(&f, 0, "other", claimed);
    define(&f, 1, "other", claimed + ENGINE_GENERATION_LEAP_MAX);
    say(&f);
    const gb_participant *other = gb_map_find(gb_engine_map(f.engine), gb_slice_from_str("other"));
    expect_not_null(other);
    expect_uint(other->generation, claimed);
    greet(&f, "other", 7); /* nobody answers for that life */
    wait(&f, WORLD_S);
    expect_err(f.last_code, GB_EREJECTED_GENERATION);
    expect_uint(f.last_generation, claimed + 1);
    greet(&f, "other", claimed + 1);
    wait(&f, WORLD_S);
    expect_uint(f.frames[GB_FRAME_WELCOME], 2);
    foe_close(&f);
}

GB_TEST(hostile, an_accusation_that_could_not_be_refuted_does_not_stand)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    define(&f, 0, "evil", 1);
    define(&f, 1, "other", 1);
    tell_accusation(&f, 0, 1, gb_slice_from_str("victim"), 5, UINT64_MAX);
    tell_accusation(&f, 1, 2, gb_slice_from_str("other"), 1, UINT64_MAX - 1);
    /* Refuted once, it could never be accused again. */
    tell_accusation(&f, 2, 3, gb_slice_from_str("victim"), 5, INT64_MAX - 1);
    say(&f);
    expect_uint(f.events[GB_EVENT_SELF_ACCUSED], 0);
    expect_uint(f.engine->own.incarnation, 0);
    tell_accusation(&f, 3, 4, gb_slice_from_str("victim"), 5, 41);
    say(&f);
    expect_uint(f.events[GB_EVENT_SELF_ACCUSED], 1);
    expect_uint(f.engine->own.incarnation, 42);
    foe_close(&f);
}

static uint8_t status_of(const foe *f, const char *name)
{
    gb_member member = {.status = UINT8_MAX};
    (void)gb_engine_member(f->engine, gb_slice_from_str(name), &member);
    return member.status;
}

/* It was cut off for a while, and tells what it took from that before it hears otherwise. */
GB_TEST(hostile, one_word_is_no_death_to_who_has_no_detector_before_it_has_stood_a_while)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "back", 1);
    define(&f, 0, "back", 1);
    tell_record(&f, 1, "well", NULL, 0);
    tell_record(&f, 2, "gone", NULL, 0);
    tell_record(&f, 3, "killed", NULL, 0);
    gb_accusation dead = {.generation = 1, .reason = GB_ACCUSE_SILENT, .flags = GB_ACCUSE_VERDICT};
    tell_accusation_as(&f, 0, 1, gb_slice_from_str("well"), dead);
    tell_accusation_as(&f, 1, 2, gb_slice_from_str("gone"), dead);
    dead.reason = GB_ACCUSE_CRASHED;
    tell_accusation_as(&f, 2, 3, gb_slice_from_str("killed"), dead);
    say(&f);
    expect_uint(status_of(&f, "well"), GB_STATUS_SUSPECT);
    expect_uint(status_of(&f, "gone"), GB_STATUS_SUSPECT);
    expect_uint(status_of(&f, "killed"), GB_STATUS_DEAD); /* reset and refused: proof */
    wait(&f, WORLD_S);
    dead.reason = GB_ACCUSE_RETRACTED;
    dead.flags = 0;
    tell_accusation_as(&f, 3, 4, gb_slice_from_str("well"), dead);
    say(&f);
    wait(&f, WORLD_S + WORLD_S / 10);
    expect_uint(status_of(&f, "well"), GB_STATUS_ALIVE);
    expect_uint(status_of(&f, "gone"), GB_STATUS_DEAD);
    foe_close(&f);
}

/* Each dial ends in `cause` after a second. Returns how many did before "gone" was dead. */
static uint32_t dials_until_dead(gb_test *t, uint8_t cause)
{
    static const gb_address there = {
        .scope = GB_SCOPE_LOCAL, .host = {(const uint8_t *)"there", 5}, .port = 1};
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "judge", 1);
    define(&f, 0, "judge", 1);
    tell_record(&f, 1, "gone", &there, 1);
    gb_accusation dead = {.generation = 1, .reason = GB_ACCUSE_SILENT, .flags = GB_ACCUSE_VERDICT};
    tell_accusation_as(&f, 0, 1, gb_slice_from_str("gone"), dead);
    say(&f);
    uint32_t ended = 0;
    for (uint32_t i = 0; i < 60 && status_of(&f, "gone") != GB_STATUS_DEAD; i++) {
        wait(&f, WORLD_S);
        if (f.dials > ended) {
            ended = f.dials;
            gb_engine_closed(f.engine, f.now, f.dial_link, cause, gb_slice_from_str(""));
            drain(&f);
        }
    }
    expect_uint(status_of(&f, "gone"), GB_STATUS_DEAD);
    foe_close(&f);
    return ended;
}

/* Found by the swarm: with a quarter of all packets lost the one dial timed out, and a node that
 * ran was dead to one without a detector. */
GB_TEST(hostile, one_dial_that_times_out_is_no_proof_of_anybodys_end)
{
    expect_true(dials_until_dead(t, GB_CLOSE_TIMED_OUT) >= ENGINE_VERDICT_DIALS);
    expect_true(dials_until_dead(t, GB_CLOSE_REFUSED) < ENGINE_VERDICT_DIALS);
}

/* Where packets are lost a heartbeat or two come late, and so does the refutation. */
GB_TEST(hostile, who_was_heard_a_moment_ago_on_its_own_link_is_not_dead_on_others_word)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "accused", 1);
    define(&f, 0, "judge", 1);
    tell_record(&f, 1, "accused", NULL, 0);
    gb_accusation dead = {.generation = 1, .reason = GB_ACCUSE_SILENT, .flags = GB_ACCUSE_VERDICT};
    tell_accusation_as(&f, 0, 1, gb_slice_from_str("accused"), dead);
    say(&f);
    wait(&f, 4 * WORLD_S);
    expect_uint(status_of(&f, "accused"), GB_STATUS_SUSPECT);
    wait(&f, 2 * WORLD_S);
    expect_uint(status_of(&f, "accused"), GB_STATUS_DEAD);
    foe_close(&f);
}

GB_TEST(hostile, an_accusation_of_what_can_be_no_name_is_told_to_nobody)
{
    gb_engine_options options = {.has_detector = true};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "evil", 1);
    define(&f, 0, "evil", 1);
    static uint8_t key[GB_KEY_SIZE_MAX];
    memset(key, 'x', sizeof key);
    tell_accusation(&f, 0, 1, gb_slice_make(key, sizeof key), 1, 0);
    tell_accusation(&f, 1, 2, gb_slice_make("", 0), 1, 0);
    say(&f);
    expect_uint(f.events[GB_EVENT_ACCUSATION], 0);
    expect_false(f.is_closed);
    foe_close(&f);
}

/* Deltas of a membership lane as they come, whatever they mean. */
static void tell_membership(foe *f, uint32_t index, uint64_t from, uint64_t to, uint8_t flags,
                            const gb_delta *deltas, uint32_t count)
{
    gb_test *t = f->t;
    gb_deltas_writer w;
    gb_deltas_begin(&w, &f->out, index, GB_LANE_MEMBERSHIP, from, 0, GB_CHUNK_SIZE);
    for (uint32_t i = 0; i < count; i++) {
        expect_true(gb_deltas_try_add(&w, &deltas[i]));
    }
    expect_ok(gb_deltas_end(&w, to, to, flags));
    say(f);
}

static gb_delta record_delta(foe *f, gb_out *value, uint64_t version, uint64_t incarnation)
{
    gb_test *t = f->t;
    gb_node_record record = {.instance = 77, .incarnation = incarnation};
    gb_out_init(value, t->allocator);
    expect_ok(gb_node_record_encode(value, &record));
    return (gb_delta){.version = version,
                      .type = GB_VALUE_BYTES,
                      .group = gb_slice_from_str("node"),
                      .key = gb_slice_from_str("self"),
                      .value = gb_slice_make(value->base, value->len)};
}

static gb_delta accusation_delta(foe *f, gb_out *value, uint64_t version, const char *target,
                                 uint64_t incarnation, uint8_t reason)
{
    gb_test *t = f->t;
    gb_accusation accusation = {.generation = 1, .incarnation = incarnation, .reason = reason};
    gb_out_init(value, t->allocator);
    expect_ok(gb_accusation_encode(value, &accusation));
    return (gb_delta){.version = version,
                      .type = GB_VALUE_BYTES,
                      .group = gb_slice_from_str("accuse"),
                      .key = gb_slice_from_str(target),
                      .value = gb_slice_make(value->base, value->len)};
}

static gb_delta tombstone_of(const char *target, uint64_t version)
{
    return (gb_delta){.version = version,
                      .type = GB_VALUE_TOMBSTONE,
                      .group = gb_slice_from_str("accuse"),
                      .key = gb_slice_from_str(target)};
}

/* Somebody who tells of index 1, "target", and of index 2, "accuser". */
static void open_with_accuser(gb_test *t, foe *f)
{
    foe_open(t, f, NULL);
    greet(f, "evil", 1);
    define(f, 1, "target", 1);
    define(f, 2, "accuser", 1);
}

static void close_with(foe *f, gb_out *bytes, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        gb_out_deinit(&bytes[i]);
    }
    foe_close(f);
}

/* What peers say of accusations is counted, and must never end the process: of each of these three
 * an assertion made a way to end a whole cluster. */
GB_TEST(hostile, an_owner_whose_incarnation_goes_back_confuses_no_count)
{
    foe f;
    gb_out bytes[3];
    open_with_accuser(t, &f);
    gb_delta later = record_delta(&f, &bytes[0], 1, 5);
    tell_membership(&f, 1, 0, 1, 0, &later, 1);
    gb_delta accusation = accusation_delta(&f, &bytes[1], 1, "target", 3, GB_ACCUSE_SILENT);
    tell_membership(&f, 2, 0, 1, 0, &accusation, 1);
    gb_delta earlier_one = record_delta(&f, &bytes[2], 2, 3);
    tell_membership(&f, 1, 1, 2, 0, &earlier_one, 1);
    gb_delta gone = tombstone_of("target", 2);
    tell_membership(&f, 2, 1, 2, 0, &gone, 1);
    close_with(&f, bytes, 3);
}

GB_TEST(hostile, another_value_under_the_same_version_is_told)
{
    foe f;
    gb_out bytes[3];
    open_with_accuser(t, &f);
    gb_delta nothing = accusation_delta(&f, &bytes[0], 1, "target", 3, GB_ACCUSE_RETRACTED);
    tell_membership(&f, 2, 0, 1, 0, &nothing, 1);
    gb_delta reset[] = {accusation_delta(&f, &bytes[1], 1, "target", 3, GB_ACCUSE_SILENT),
                        record_delta(&f, &bytes[2], 2, 0)};
    tell_membership(&f, 2, 0, 2, GB_DELTAS_RESET, reset, 2);
    gb_delta gone = tombstone_of("target", 3);
    tell_membership(&f, 2, 2, 3, 0, &gone, 1);
    close_with(&f, bytes, 3);
}

GB_TEST(hostile, an_accusation_of_itself_means_nothing)
{
    foe f;
    gb_out bytes[3];
    open_with_accuser(t, &f);
    gb_delta both[] = {record_delta(&f, &bytes[0], 1, 1),
                       accusation_delta(&f, &bytes[1], 2, "accuser", 100, GB_ACCUSE_SILENT)};
    tell_membership(&f, 2, 0, 2, 0, both, 2);
    gb_member member;
    expect_true(gb_engine_member(f.engine, gb_slice_from_str("accuser"), &member));
    expect_uint(member.accusers, 0);
    gb_delta later = record_delta(&f, &bytes[2], 3, 2);
    tell_membership(&f, 2, 0, 3, GB_DELTAS_RESET, &later, 1);
    close_with(&f, bytes, 3);
}

/* ---- At the other end of a dial ----------------------------------------------------------------
 */

/* An engine that dials seeds; the link of its next dial is the foe's. */
static void open_dialling(gb_test *t, foe *f, const gb_address *seeds, uint32_t count)
{
    gb_engine_options options = {.seeds = seeds, .seed_count = count};
    foe_open(t, f, &options);
}

static void answer_dial(foe *f, uint64_t link)
{
    gb_test *t = f->t;
    f->link = link;
    f->is_closed = false;
    gb_parser_close(f->parser);
    expect_ok(gb_parser_open(t->allocator, GB_FRAME_PAYLOAD_MAX, &f->parser));
    gb_engine_connected(f->engine, f->now, link);
    drain(f);
}

GB_TEST(hostile, a_welcome_grants_no_other_role)
{
    gb_address seed = {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("seed"), .port = 3};
    foe f;
    open_dialling(t, &f, &seed, 1);
    answer_dial(&f, f.dial_link);
    gb_hello hello = hello_of("evil", 0);
    hello.role = GB_ROLE_CLIENT;
    expect_ok(gb_hello_encode(&f.out, GB_FRAME_WELCOME, 0, &hello));
    say(&f);
    expect_true(f.is_closed);
    expect_null(gb_map_find(gb_engine_map(f.engine), gb_slice_from_str("evil")));
    foe_close(&f);
}

/* A wrong port. Nothing was said of it, and a node that may begin a cluster waited for ever. */
GB_TEST(hostile, a_seed_that_is_another_service_is_told_of)
{
    gb_address seed = {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("seed"), .port = 22};
    gb_engine_options options = {.seeds = &seed, .seed_count = 1};
    foe f;
    foe_open(t, &f, &options);
    answer_dial(&f, f.dial_link);
    gb_slice banner = gb_slice_from_str("SSH-2.0-OpenSSH_9.2\r\n");
    gb_engine_received(f.engine, f.now, f.link, banner);
    drain(&f);
    expect_true(f.is_closed);
    expect_uint(f.events[GB_EVENT_SEED_FAILED], 1);
    foe_close(&f);
}

static void refuse(foe *f, uint64_t link)
{
    gb_test *t = f->t;
    gb_notice notice = {.code = GB_EREJECTED_CLUSTER, .text = gb_slice_from_str("another")};
    answer_dial(f, link);
    expect_ok(gb_notice_encode(&f->out, GB_FRAME_REJECT, 0, &notice));
    say(f);
}

/* Nor does one refusal: a name may stand for many nodes. */
GB_TEST(hostile, one_seed_of_another_cluster_ends_nobody)
{
    gb_address seeds[] = {
        {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("taken-over"), .port = 3},
        {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("right"), .port = 3}};
    foe f;
    open_dialling(t, &f, seeds, 2);
    expect_uint(f.dials, 2);
    uint64_t second = f.dial_link;
    refuse(&f, second - 1);
    expect_uint(f.events[GB_EVENT_SEED_FAILED], 1);
    refuse(&f, second);
    uint32_t refusals = 2;
    for (; f.events[GB_EVENT_REJECTED] == 0 && refusals < 20; refusals++) {
        for (uint32_t before = f.dials; f.dials == before;) {
            wait(&f, WORLD_MS);
        }
        refuse(&f, f.dial_link);
    }
    expect_uint(f.events[GB_EVENT_REJECTED], 1);
    expect_true(refusals >= 6);
    expect_true(f.now < WORLD_S * 4);
    foe_close(&f);
}

GB_TEST(hostile, each_dial_of_a_seed_begins_at_another_address)
{
    gb_address seed = {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("many"), .port = 3};
    foe f;
    open_dialling(t, &f, &seed, 1);
    for (uint32_t i = 0; i < 4; i++) {
        expect_uint(f.dial_attempt, i);
        gb_engine_closed(f.engine, f.now, f.dial_link, GB_CLOSE_REFUSED, gb_slice_from_str(""));
        for (uint32_t before = f.dials; f.dials == before;) {
            wait(&f, WORLD_MS);
        }
    }
    foe_close(&f);
}

/* A node that is its own only seed goes on alone where those that it remembers are gone, or are
 * others by now. */
GB_TEST(hostile, a_remembered_address_holds_nobody_up)
{
    for (int is_refused = 0; is_refused < 2; is_refused++) {
        gb_address seeds[] = {
            {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("here"), .port = 1},
            {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("former"), .port = 3}};
        gb_engine_options options = {.seeds = seeds, .seed_count = 2, .hint_count = 1};
        foe f;
        foe_open(t, &f, &options);
        expect_uint(f.dials, 2);
        uint64_t former = f.dial_link;
        gb_engine_closed(f.engine, f.now, former - 1, GB_CLOSE_REFUSED, gb_slice_from_str(""));
        drain(&f);
        expect_uint(f.events[GB_EVENT_JOINED], 0);
        if (is_refused) {
            refuse(&f, former);
        } else {
            gb_engine_closed(f.engine, f.now, former, GB_CLOSE_REFUSED, gb_slice_from_str(""));
        }
        wait(&f, WORLD_MS);
        expect_uint(f.events[GB_EVENT_REJECTED], 0);
        expect_uint(f.events[GB_EVENT_JOINED], 1);
        foe_close(&f);
    }
}

/* ---- Out of turn -------------------------------------------------------------------------------
 */

GB_TEST(hostile, a_second_hello_ends_the_link)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    expect_uint(f.frames[GB_FRAME_WELCOME], 1);
    gb_hello hello = hello_of("evil", 1);
    expect_ok(gb_hello_encode(&f.out, GB_FRAME_HELLO, 0, &hello));
    say(&f);
    expect_true(f.is_closed);
    expect_err(f.last_code, GB_EUNEXPECTED);
    foe_close(&f);
}

GB_TEST(hostile, what_follows_a_bye_is_not_read)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    gb_notice bye = {0};
    expect_ok(gb_notice_encode(&f.out, GB_FRAME_BYE, 0, &bye));
    define(&f, 0, "other", 1);
    say(&f);
    expect_true(f.is_closed);
    expect_null(gb_map_find(gb_engine_map(f.engine), gb_slice_from_str("other")));
    foe_close(&f);
}

GB_TEST(hostile, an_answer_to_an_exchange_that_nobody_began_is_ignored)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    for (uint32_t id = 0; id < 3; id++) {
        gb_digest_writer w;
        gb_digest_begin(&w, &f.out, GB_FRAME_SYN_ACK, id, 1);
        expect_ok(gb_digest_end(&w));
        say(&f);
    }
    expect_uint(f.events[GB_EVENT_EXCHANGE], 0);
    expect_uint(f.frames[GB_FRAME_ACK], 0);
    foe_close(&f);
}

GB_TEST(hostile, indexes_that_mean_nobody_are_ignored_everywhere)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    for (uint32_t index = 0; index < GB_PARTICIPANTS_MAX; index += 5461) {
        gb_digest_writer w;
        gb_digest_begin(&w, &f.out, GB_FRAME_SYN, 1, 1);
        gb_digest_entry entry = {
            .index = index, .lane_mask = GB_LANES_ALL, .version = {9, 9, 9, 9}};
        gb_digest_put_entries(&w, &entry, 1);
        expect_ok(gb_digest_end(&w));
        expect_ok(gb_graft_encode(&f.out, &entry, 1));
        expect_ok(gb_prune_encode(&f.out, &index, 1));
        gb_lane_entry lane = {.index = index, .lane = GB_LANE_USER, .version = 3};
        expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_I_HAVE, &lane, 1));
        expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_PULL, &lane, 1));
        lane.version = 0;
        expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_PULL_CANCEL, &lane, 1));
        tell_delta(&f, index, GB_LANE_USER, 0, 3, "g", gb_slice_from_str("k"),
                   gb_slice_from_str("v"));
        say(&f);
    }
    expect_false(f.is_closed);
    expect_uint(f.events[GB_EVENT_DELTA], 0);
    foe_close(&f);
}

GB_TEST(hostile, a_peer_that_closes_each_link_at_once_is_not_dialled_in_a_loop)
{
    foe f;
    foe_open(t, &f, NULL);
    accept_link(&f);
    gb_hello hello = hello_of("zzz", 1); /* greater than ours: we dial */
    hello.address_count = 1;
    hello.addresses[0] =
        (gb_address){.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("there"), .port = 2};
    expect_ok(gb_hello_encode(&f.out, GB_FRAME_HELLO, 0, &hello));
    tell_record(&f, 0, "zzz", hello.addresses, 1);
    say(&f);
    gb_time_us end = f.now + 10 * WORLD_S;
    while (f.now < end) {
        uint32_t dials = f.dials;
        gb_engine_closed(f.engine, f.now, f.link, GB_CLOSE_ENDED, gb_slice_make(NULL, 0));
        drain(&f);
        while (f.dials == dials && f.now < end) {
            wait(&f, 10 * WORLD_MS);
        }
        f.link = f.dial_link;
        gb_parser_close(f.parser);
        expect_ok(gb_parser_open(t->allocator, GB_FRAME_PAYLOAD_MAX, &f.parser));
        gb_engine_connected(f.engine, f.now, f.link);
        drain(&f);
        hello.address_count = 0;
        expect_ok(gb_hello_encode(&f.out, GB_FRAME_WELCOME, 0, &hello));
        say(&f);
    }
    expect_true(f.dials >= 3);
    expect_true(f.dials <= 20);
    foe_close(&f);
}

GB_TEST(hostile, a_stranger_at_the_first_address_does_not_hide_the_second)
{
    foe f;
    foe_open(t, &f, NULL);
    accept_link(&f);
    gb_hello hello = hello_of("zzz", 1);
    hello.address_count = 2;
    hello.addresses[0] =
        (gb_address){.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("first"), .port = 2};
    hello.addresses[1] =
        (gb_address){.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("second"), .port = 2};
    expect_ok(gb_hello_encode(&f.out, GB_FRAME_HELLO, 0, &hello));
    tell_record(&f, 0, "zzz", hello.addresses, 2);
    say(&f);
    gb_engine_closed(f.engine, f.now, f.link, GB_CLOSE_RESET, gb_slice_make(NULL, 0));
    bool was_second = false;
    for (uint32_t i = 0; i < 400 && !was_second; i++) {
        f.now += 10 * WORLD_MS;
        gb_engine_tick(f.engine, f.now);
        gb_engine_flush(f.engine, f.now);
        gb_effect effect;
        uint64_t dialled = 0;
        while (gb_engine_effect_next(f.engine, &effect)) {
            if (effect.kind == GB_EFFECT_DIAL) {
                was_second = gb_slice_equal(effect.host, gb_slice_from_str("second"));
                dialled = effect.link;
            } else if (effect.kind == GB_EFFECT_SEND) {
                gb_engine_sent(f.engine, f.now, effect.link, effect.buffer.len);
                gb_engine_recycle(f.engine, &effect.buffer);
            }
        }
        if (dialled != 0 && !was_second) {
            gb_engine_connected(f.engine, f.now, dialled);
            gb_hello stranger = hello_of("somebody-else", 1);
            expect_ok(gb_hello_encode(&f.out, GB_FRAME_WELCOME, 0, &stranger));
            gb_engine_received(f.engine, f.now, dialled, gb_slice_make(f.out.base, f.out.len));
            gb_out_clear(&f.out);
        }
    }
    expect_true(was_second);
    foe_close(&f);
}

/* ---- The rest ----------------------------------------------------------------------------------
 */

GB_TEST(hostile, what_is_over_a_bound_is_told_once_a_minute)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "evil", 1);
    define(&f, 0, "evil", 1);
    for (uint32_t i = 0; i < GB_CONFIG_KEYS_MAX + 100; i++) {
        char key[8];
        (void)snprintf(key, sizeof key, "%u", i);
        tell_delta(&f, 0, GB_LANE_CONFIG, i, i + 1, "g", gb_slice_from_str(key),
                   (gb_slice){NULL, 0});
    }
    say(&f);
    expect_uint(gb_map_version(gb_map_find(gb_engine_map(f.engine), gb_slice_from_str("evil")),
                               GB_LANE_CONFIG),
                GB_CONFIG_KEYS_MAX);
    expect_uint(f.events[GB_EVENT_LIMIT], 1);
    expect_false(f.is_closed);
    foe_close(&f);
}

/* Else nobody here would hear of anything that it sets later. */
GB_TEST(hostile, what_others_may_set_is_taken_whatever_we_may)
{
    gb_engine_options options = {.settings = {.value_size_max = 1024, .key_count_max = 128}};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "rich", 1);
    define(&f, 0, "rich", 1);
    static uint8_t value[5000];
    for (uint32_t i = 0; i < 300; i++) {
        char key[8];
        (void)snprintf(key, sizeof key, "%u", i);
        tell_delta(&f, 0, GB_LANE_USER, i, i + 1, "g", gb_slice_from_str(key),
                   gb_slice_make(value, sizeof value));
    }
    say(&f);
    expect_uint(f.events[GB_EVENT_LIMIT], 0);
    expect_uint(gb_map_version(gb_map_find(gb_engine_map(f.engine), gb_slice_from_str("rich")),
                               GB_LANE_USER),
                300);
    expect_err(gb_engine_set(f.engine, f.now, GB_LANE_USER, gb_slice_from_str("g"),
                             gb_slice_from_str("k"), GB_VALUE_BYTES,
                             gb_slice_make(value, sizeof value), 0),
               GB_EVALUE_SIZE);
    foe_close(&f);
}

GB_TEST(hostile, the_shortest_times_do_not_make_it_spin)
{
    gb_engine_options options = {.has_detector = true,
                                 .settings = {.gossip_interval_us = 1,
                                              .heartbeat_interval_us = 1,
                                              .probe_timeout_us = 1,
                                              .dial_timeout_us = 1,
                                              .tombstone_grace_us = 1,
                                              .departed_retention_us = 1,
                                              .detector_tick_us = 1,
                                              .pull_stall_us = 1}};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "zzz", 1);
    for (uint32_t i = 0; i < 1000; i++) {
        gb_time_us at = gb_engine_deadline(f.engine);
        expect_true(at > f.now);
        f.now = at;
        gb_engine_tick(f.engine, f.now);
        drain(&f);
    }
    expect_true(f.now >= WORLD_S + 200 * WORLD_MS);
    foe_close(&f);
}

GB_TEST(hostile, the_longest_times_overflow_nothing)
{
    gb_engine_options options = {.has_detector = true};
    memset(&options.settings, 0xff, sizeof options.settings);
    options.settings.is_push_disabled = options.settings.is_flow_disabled = false;
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "zzz", 1);
    wait(&f, 100 * WORLD_S);
    expect_false(f.is_closed);
    foe_close(&f);
}

/* The link that was to stay of several is the one that goes: the others must settle it again. */
GB_TEST(hostile, of_several_links_to_one_peer_one_is_left)
{
    foe f;
    foe_open(t, &f, NULL);
    for (uint32_t i = 0; i < 4; i++) {
        greet(&f, "zzz", 1);
    }
    gb_engine_stats stats;
    gb_engine_read_stats(f.engine, &stats);
    expect_uint(stats.links_open, 4);
    wait(&f, 10 * WORLD_S); /* it answers no PING */
    gb_engine_read_stats(f.engine, &stats);
    expect_uint(stats.links_open, 1);
    gb_engine_check(f.engine);
    foe_close(&f);
}

/* It must hear of the accusations to refute them. */
GB_TEST(hostile, a_link_that_the_dead_opens_is_not_closed_by_saying_once_more_that_it_is_dead)
{
    gb_engine_options options = {.has_detector = true};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "risen", 1);
    tell_record(&f, 0, "risen", NULL, 0);
    say(&f);
    gb_action dead = {.kind = GB_ACT_DEAD, .name = gb_slice_from_str("risen"), .generation = 1};
    gb_engine_act(f.engine, f.now, &dead);
    drain(&f);
    expect_true(f.is_closed);
    greet(&f, "risen", 1);
    gb_engine_act(f.engine, f.now, &dead);
    drain(&f);
    expect_false(f.is_closed);
    gb_member member;
    expect_true(gb_engine_member(f.engine, gb_slice_from_str("risen"), &member));
    expect_uint(member.status, GB_STATUS_DEAD);
    foe_close(&f);
}

/* It promises news, is asked, and chatters instead of answering. */
static void chatter(gb_test *t, void (*say_something)(foe *f))
{
    gb_engine_options options = {.settings = {.pull_stall_us = 500 * WORLD_MS}};
    foe f;
    foe_open(t, &f, &options);
    greet(&f, "evil", 1);
    define(&f, 0, "evil", 1);
    gb_digest_writer w;
    gb_digest_begin(&w, &f.out, GB_FRAME_SYN, 1, 1);
    gb_digest_entry entry = {.lane_mask = GB_LANE_BIT(GB_LANE_USER),
                             .version = {[GB_LANE_USER] = 9}};
    gb_digest_put_entries(&w, &entry, 1);
    expect_ok(gb_digest_end(&w));
    say(&f);
    expect_uint(f.frames[GB_FRAME_PULL], 1);
    for (uint32_t i = 0; i < 70; i++) {
        say_something(&f);
        say(&f);
        wait(&f, 100 * WORLD_MS);
    }
    expect_true(f.frames[GB_FRAME_PULL_CANCEL] >= 1);
    foe_close(&f);
}

static void say_ping(foe *f)
{
    gb_test *t = f->t;
    expect_ok(gb_empty_encode(&f->out, GB_FRAME_PING, 1));
}

GB_TEST(hostile, chatter_does_not_hide_that_a_pull_has_stalled)
{
    chatter(t, say_ping);
}

/* The answer to something else. */
static void say_other_answer(foe *f)
{
    gb_test *t = f->t;
    gb_deltas_writer w;
    gb_deltas_begin(&w, &f->out, 9, GB_LANE_USER, 0, 0, GB_CHUNK_SIZE);
    expect_ok(gb_deltas_end(&w, 1, 2, GB_DELTAS_PULLED));
}

GB_TEST(hostile, answers_that_nobody_asked_for_do_not_hide_it_either)
{
    chatter(t, say_other_answer);
}

/* Its address is not bound to be what a frame can carry. */
GB_TEST(hostile, where_a_peer_is_seen_is_left_out_if_it_cannot_be_said)
{
    foe f;
    foe_open(t, &f, NULL);
    static uint8_t host[400];
    memset(host, 'h', sizeof host);
    expect_ok(gb_engine_accepted(f.engine, f.now, GB_ROLE_MEMBER, gb_slice_make(host, sizeof host),
                                 1, &f.link));
    expect_ok(gb_parser_open(t->allocator, GB_FRAME_PAYLOAD_MAX, &f.parser));
    gb_hello hello = hello_of("evil", 1);
    expect_ok(gb_hello_encode(&f.out, GB_FRAME_HELLO, 0, &hello));
    say(&f);
    expect_uint(f.frames[GB_FRAME_WELCOME], 1);
    foe_close(&f);
}

GB_TEST(hostile, options_that_no_frame_could_carry_are_refused)
{
    gb_address own = {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("h"), .port = 0};
    gb_engine_options options = {.size = sizeof options,
                                 .allocator = t->allocator,
                                 .cluster = gb_slice_from_str("test"),
                                 .name = gb_slice_from_str("n"),
                                 .generation = 1,
                                 .instance = 1,
                                 .addresses = &own,
                                 .address_count = 1};
    gb_engine *engine = NULL;
    expect_err(gb_engine_open(&options, 0, &engine, NULL), GB_EINVAL);
    own.port = 1;
    own.scope = 9;
    expect_err(gb_engine_open(&options, 0, &engine, NULL), GB_EINVAL);
    own.scope = GB_SCOPE_LOCAL;
    options.generation = UINT64_MAX;
    expect_err(gb_engine_open(&options, 0, &engine, NULL), GB_EINVAL);
    options.generation = 1;
    gb_address seed = {.scope = GB_SCOPE_LOCAL, .host = gb_slice_from_str("h"), .port = 0};
    options.seeds = &seed;
    options.seed_count = 1;
    expect_err(gb_engine_open(&options, 0, &engine, NULL), GB_EINVAL);
    expect_null(engine);
}

GB_TEST(hostile, a_peer_that_never_answers_the_pull_of_the_own_lanes_is_reported)
{
    foe f;
    foe_open(t, &f, NULL);
    for (int attempt = 0; attempt < 4; attempt++) {
        greet(&f, "evil", 1);
        link_find(f.engine, f.link)->exchange.was_exchanged = true;
        for (int second = 0; second < 17 && !f.is_closed; second++) {
            expect_ok(gb_empty_encode(&f.out, GB_FRAME_PING, 1));
            say(&f);
            wait(&f, WORLD_S);
        }
        expect_true(f.is_closed);
    }
    expect_uint(f.events[GB_EVENT_LINK_STALLED], 1);
    foe_close(&f);
}
