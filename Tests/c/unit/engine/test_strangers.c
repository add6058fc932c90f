/* SPDX-License-Identifier: Apache-2.0 */
/* Connections that have not said HELLO: they are bounded, and keep nobody out. */
#include "foe.h"

#include <stdio.h>

GB_TEST(strangers, who_says_nothing_gives_way_to_whoever_comes)
{
    gb_engine_options options = {.link_count_max = 1024};
    foe f;
    foe_open(t, &f, &options);
    uint64_t client; /* those at the members' door do not close that of clients */
    expect_ok(
        gb_engine_accepted(f.engine, f.now, GB_ROLE_CLIENT, gb_slice_from_str(""), 0, &client));
    for (uint32_t i = 0; i < 2000; i++) {
        accept_silent(&f);
    }
    expect_uint(f.engine->table.link_count, GB_HANDSHAKES_MAX + 1);
    drain(&f);
    expect_uint(f.closes, 2000 - GB_HANDSHAKES_MAX);
    expect_uint(f.engine->table.link_count, GB_HANDSHAKES_MAX + 1);
    greet(&f, "honest", 1);
    expect_uint(f.frames[GB_FRAME_WELCOME], 1);
    /* An open link is no stranger: it stays when more of them come. */
    for (uint32_t i = 0; i < 2 * GB_HANDSHAKES_MAX; i++) {
        accept_silent(&f);
    }
    drain(&f);
    expect_false(f.is_closed);
    gb_engine_check(f.engine);
    foe_close(&f);
}

GB_TEST(strangers, nobody_is_listened_to_at_length_before_he_has_greeted)
{
    foe f;
    foe_open(t, &f, NULL);
    accept_link(&f);
    static uint8_t much[GB_GREETING_SIZE_MAX + 1];
    uint8_t header[GB_FRAME_HEADER_SIZE];
    expect_ok(
        gb_frame_header_encode(GB_FRAME_HELLO, 0, 0, gb_slice_make(much, sizeof much), header));
    gb_engine_received(f.engine, f.now, f.link, gb_slice_make(header, sizeof header));
    drain(&f);
    expect_true(f.is_closed);
    expect_err(f.last_code, GB_ETOOBIG);
    foe_close(&f);
}

GB_TEST(strangers, they_leave_room_for_our_own_dials)
{
    gb_engine_options options = {.link_count_max = 40};
    foe f;
    foe_open(t, &f, &options);
    for (uint32_t i = 0; i < 100; i++) {
        accept_silent(&f);
        expect_true(f.engine->table.link_count <= 30);
    }
    expect_uint(f.engine->table.link_count, 30);
    foe_close(&f);
}

GB_TEST(strangers, a_door_whose_places_are_all_open_links_refuses)
{
    gb_engine_options options = {.link_count_max = 16};
    foe f;
    foe_open(t, &f, &options);
    for (uint32_t i = 0; i < 12; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "member-%u", i);
        greet(&f, name, 1);
    }
    expect_uint(f.frames[GB_FRAME_WELCOME], 12);
    uint64_t link;
    expect_err(
        gb_engine_accepted(f.engine, f.now, GB_ROLE_MEMBER, gb_slice_from_str("h"), 1, &link),
        GB_EFULL);
    drain(&f);
    expect_uint(f.closes, 0);
    foe_close(&f);
}

GB_TEST(strangers, who_waits_for_its_name_is_not_crowded_out_by_who_says_nothing)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "taken", 1); /* answers no PING from now on */
    greet(&f, "taken", 2);
    expect_uint(f.frames[GB_FRAME_WELCOME], 1); /* of the first; the second is held */
    for (uint32_t i = 0; i < 2 * GB_HANDSHAKES_MAX; i++) {
        accept_silent(&f);
    }
    wait(&f, WORLD_S);
    expect_false(f.is_closed);
    expect_uint(f.frames[GB_FRAME_WELCOME], 2);
    foe_close(&f);
}

GB_TEST(strangers, who_waits_for_a_name_leaves_places_to_who_has_not_spoken_yet)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "taken", 1);
    for (uint32_t i = 0; i < GB_HANDSHAKES_MAX; i++) {
        greet(&f, "taken", 2);
    }
    expect_uint(f.closes, 0);
    accept_link(&f);
    uint64_t first = f.link;
    for (uint32_t i = 1; i < GB_HANDSHAKES_SILENT_MIN; i++) {
        accept_silent(&f);
    }
    drain(&f);
    expect_uint(f.closes, GB_HANDSHAKES_SILENT_MIN);
    gb_hello hello = hello_of("honest", 1);
    expect_ok(gb_hello_encode(&f.out, GB_FRAME_HELLO, 0, &hello));
    expect_uint(f.link, first);
    say(&f);
    expect_uint(f.frames[GB_FRAME_WELCOME], 2);
    wait(&f, 6 * WORLD_S);
    gb_engine_check(f.engine);
    foe_close(&f);
}

static void name_life(foe *f, const char *name, uint64_t generation, uint64_t incarnation,
                      uint64_t departed)
{
    gb_test *t = f->t;
    gb_index_entry entry = {.index = 9,
                            .name = gb_slice_from_str(name),
                            .generation = generation,
                            .incarnation = incarnation,
                            .departed = departed};
    expect_ok(gb_index_encode(&f->out, &entry, 1));
    say(f);
}

/* Found by the simulator, seed 20261131127 of the swarm, with other luck: who had forgotten a life
 * was told of its end once more, by somebody whose grave knew a later incarnation. That opened the
 * grave, and a third who had missed the end brought the life back. */
GB_TEST(strangers, the_end_of_a_forgotten_life_does_not_open_its_grave)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "teller", 1);
    gb_slice gone = gb_slice_from_str("gone");
    gb_map *map = f.engine->map;
    expect_ok(gb_map_bury(map, gone, 3, 1, f.now + WORLD_S));
    name_life(&f, "gone", 3, 2, 1 + f.engine->settings.departed_retention_us / ENGINE_MS);
    expect_null(gb_map_find(map, gone));
    uint64_t generation;
    uint64_t incarnation;
    expect_true(gb_map_grave(map, gone, &generation, &incarnation));
    expect_uint(incarnation, 2);
    name_life(&f, "gone", 3, 2, 0);
    expect_null(gb_map_find(map, gone));
    name_life(&f, "gone", 3, 3, 0); /* it refuted */
    expect_not_null(gb_map_find(map, gone));
    foe_close(&f);
}

/* An engine that knows "back" well, and of its second life nothing but the number. */
static void open_with_unrecorded_life(gb_test *t, foe *f)
{
    gb_engine_options options = {.has_detector = true};
    foe_open(t, f, &options);
    greet(f, "teller", 1);
    define(f, 1, "back", 1);
    gb_node_record record = {.instance = 77};
    tell_node_record(f, 1, &record);
    say(f);
    name_life(f, "back", 2, 0, 0);
}

/* Whoever told of it ended before its record came: no other judge may know that life. */
GB_TEST(strangers, a_later_life_whose_record_never_comes_is_ours_to_judge)
{
    foe f;
    open_with_unrecorded_life(t, &f);
    wait(&f, 9 * WORLD_S);
    expect_uint(f.events[GB_EVENT_BURIED], 0);
    wait(&f, 2 * WORLD_S);
    expect_uint(f.events[GB_EVENT_BURIED], 1);
    foe_close(&f);
}

/* Found by the simulator, seed 20261224301906 of the swarm: the detector's verdict was of the
 * incarnation that it knew, and the engine knew a later one from whoever told of the death. */
GB_TEST(strangers, an_incarnation_that_a_death_is_told_with_is_known_to_the_detector)
{
    foe f;
    open_with_unrecorded_life(t, &f);
    uint32_t before = f.events[GB_EVENT_MEMBER];
    name_life(&f, "back", 2, 1, 1);
    expect_uint(f.events[GB_EVENT_MEMBER], before + 1);
    foe_close(&f);
}

/* Found by the simulator, seed 20261224301556 of the swarm: others forgot who had left before they
 * told more of it than its system facts. */
GB_TEST(strangers, who_is_known_by_other_facts_than_its_record_is_forgotten_with_the_others)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "teller", 1);
    define(&f, 1, "left", 1);
    tell_delta(&f, 1, GB_LANE_SYSTEM, 0, 1, "load", gb_slice_from_str("k"), gb_slice_from_str("v"));
    say(&f);
    gb_slice left = gb_slice_from_str("left");
    expect_not_null(gb_map_find(f.engine->map, left));
    uint32_t before = f.events[GB_EVENT_MEMBER];
    name_life(&f, "left", 1, 0, 1 + f.engine->settings.departed_retention_us / ENGINE_MS);
    wait(&f, 2 * WORLD_S);
    expect_null(gb_map_find(f.engine->map, left));
    expect_uint(f.events[GB_EVENT_MEMBER], before + 2); /* it had joined, as one who has gone */
    foe_close(&f);
}

/* No later life and no refutation could ever open such a grave. */
GB_TEST(strangers, the_end_of_a_life_that_nothing_can_follow_closes_no_grave_for_good)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "teller", 1);
    gb_slice gone = gb_slice_from_str("gone");
    expect_ok(gb_map_bury(f.engine->map, gone, 3, 1, f.now + WORLD_S));
    uint64_t over = 1 + f.engine->settings.departed_retention_us / ENGINE_MS;
    name_life(&f, "gone", ENGINE_LIFE_MAX, 0, over);
    name_life(&f, "gone", 3, ENGINE_LIFE_MAX, over);
    uint64_t generation;
    uint64_t incarnation;
    expect_true(gb_map_grave(f.engine->map, gone, &generation, &incarnation));
    expect_uint(generation, 3);
    expect_uint(incarnation, 1);
    foe_close(&f);
}

/* A free number says that a life is over, and in a full map there is none. */
GB_TEST(strangers, the_end_of_a_life_is_told_where_the_map_is_full)
{
    foe f;
    foe_open(t, &f, NULL);
    greet(&f, "teller", 1);
    gb_slice gone = gb_slice_from_str("gone");
    expect_ok(gb_map_bury(f.engine->map, gone, 3, 1, f.now + WORLD_S));
    for (uint32_t i = 0; gb_map_participant_count(f.engine->map) < GB_PARTICIPANTS_MAX; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "m%u", i);
        define(&f, i % 1000, name, 1);
        if (i % 1000 == 999 ||
            gb_map_participant_count(f.engine->map) + 1000 > GB_PARTICIPANTS_MAX) {
            gb_engine_received(f.engine, f.now, f.link, gb_slice_make(f.out.base, f.out.len));
            gb_out_clear(&f.out);
        }
    }
    drain(&f);
    expect_uint(gb_map_slot_end(f.engine->map), GB_PARTICIPANTS_MAX);
    uint32_t before = f.frames[GB_FRAME_INDEX];
    name_life(&f, "gone", 3, 0, 0);
    expect_uint(f.frames[GB_FRAME_INDEX], before + 1);
    foe_close(&f);
}

/* The detector heard nothing of a peer as long as one large value came from it. */
GB_TEST(strangers, a_frame_that_comes_slowly_is_a_sign_of_life)
{
    foe f;
    gb_engine_options options = {.has_detector = true};
    foe_open(t, &f, &options);
    greet(&f, "writer", 1);
    define(&f, 0, "writer", 1);
    say(&f);
    wait(&f, WORLD_S);
    static uint8_t value[1000000];
    tell_delta(&f, 0, GB_LANE_USER, 0, 1, "g", gb_slice_from_str("k"),
               gb_slice_make(value, sizeof value));
    uint32_t before = f.events[GB_EVENT_ACTIVITY];
    size_t piece = f.out.len / 10 + 1;
    for (size_t at = 0; at + piece < f.out.len; at += piece) {
        wait(&f, WORLD_S / 2);
        gb_engine_received(f.engine, f.now, f.link, gb_slice_make(f.out.base + at, piece));
        drain(&f);
    }
    expect_uint(f.events[GB_EVENT_ACTIVITY], before + 9);
    foe_close(&f);
}

static void answer_heartbeat(foe *f)
{
    gb_test *t = f->t;
    gb_heartbeat answer = {.map_hash = 1};
    expect_ok(gb_heartbeat_encode(&f->out, GB_FRAME_HEARTBEAT_ACK, f->requests[GB_FRAME_HEARTBEAT],
                                  &answer));
    say(f);
}

/* Only the first of several heartbeats is awaited; the answers to the others say that the peer
 * lives as well. */
GB_TEST(strangers, every_answer_to_a_heartbeat_is_a_sign_of_life)
{
    foe f;
    gb_engine_options options = {.has_detector = true};
    foe_open(t, &f, &options);
    greet(&f, "writer", 1);
    wait(&f, 5 * WORLD_S);
    expect_true(f.frames[GB_FRAME_HEARTBEAT] > 1);
    uint32_t before = f.events[GB_EVENT_HEARTBEAT];
    uint32_t activity = f.events[GB_EVENT_ACTIVITY];
    answer_heartbeat(&f);
    expect_uint(f.events[GB_EVENT_HEARTBEAT], before + 1);
    expect_uint(f.events[GB_EVENT_ACTIVITY], activity); /* which would say no more */
    foe_close(&f);
}

/* Its first heartbeat came up to two intervals late, which the peer's detector took for the
 * rhythm. */
GB_TEST(strangers, a_link_in_place_of_another_keeps_its_rhythm)
{
    foe f;
    gb_engine_options options = {.has_detector = true,
                                 .settings = {.heartbeat_interval_us = WORLD_S}};
    foe_open(t, &f, &options);
    greet(&f, "writer", 1);
    for (uint32_t i = 0; i < 10; i++) {
        uint32_t before = f.frames[GB_FRAME_HEARTBEAT];
        while (f.frames[GB_FRAME_HEARTBEAT] == before) {
            wait(&f, 10 * WORLD_MS);
        }
        answer_heartbeat(&f);
        wait(&f, WORLD_S * 8 / 10);
        greet(&f, "writer", 1);
        expect_ok(gb_empty_encode(&f.out, GB_FRAME_PONG, f.requests[GB_FRAME_PING]));
        say(&f);
        wait(&f, WORLD_S * 4 / 10);
        expect_uint(f.frames[GB_FRAME_HEARTBEAT], before + 2);
    }
    foe_close(&f);
}
