/* SPDX-License-Identifier: Apache-2.0 */
/* Offers on one link: races with writes, peers without them, and malformed frames. */
#include "shared_world.h"

#include "engine/core/link.h"
#include "engine/core/peer.h"

#define VALUE_SIZE 20000u
#define LATENCY (50 * WORLD_MS)

static gb_link *link_to(world *w, uint32_t index, uint32_t other)
{
    return peer_at(engine(w, index), world_participant(w, index, other)->slot)->link;
}

static world *open_pair(gb_test *t, uint64_t missing_features)
{
    world *w = world_open(
        t, &(world_options){.node_count = 2, .has_detector = true, .latency_us = LATENCY});
    start(w, 0, 0, (start_options){0});
    engine(w, 0)->features &= ~missing_features;
    start(w, 1, 0, (start_options){0});
    world_run(w, 10 * WORLD_S);
    return w;
}

/* Returns when node 0 has answered the offer of node 1's copy. */
static world *open_answered_offer(gb_test *t)
{
    world *w = open_pair(t, 0);
    set_many(w, 0, 1, VALUE_SIZE);
    for (gb_time_us end = w->now + WORLD_S; link_to(w, 0, 1)->offers.received.count == 0;) {
        expect_true(w->now < end);
        world_run(w, WORLD_MS);
    }
    return w;
}

/* What node 0 has of node 1's copy. */
static const gb_record *received_copy(world *w)
{
    return gb_map_get(world_participant(w, 0, 1), GB_LANE_SYSTEM, TEXT("shared/g"), TEXT("k0"));
}

GB_TEST(offers, only_a_peer_without_the_feature_gets_its_value_back)
{
    for (uint64_t missing = 0; missing <= GB_FEATURE_OFFERS; missing += GB_FEATURE_OFFERS) {
        world *w = open_pair(t, missing);
        set_many(w, 0, 1, VALUE_SIZE);
        world_run(w, WORLD_S);
        expect_uint(gb_write_view(received_copy(w)).value.len, VALUE_SIZE);
        expect_uint(w->nodes[0].bytes_received / VALUE_SIZE, missing != 0);
        expect_uint(link_to(w, 0, 1)->offers.received.count, 0);
        expect_uint(link_to(w, 1, 0)->offers.sent.count, 0);
        world_close(w);
    }
}

GB_TEST(offers, a_reference_outlasts_the_receivers_value)
{
    world *w = open_answered_offer(t);
    world_run(w, LATENCY);
    set(w, 0, "k0", NULL);
    world_run(w, LATENCY);
    expect_uint(gb_write_view(received_copy(w)).value.len, VALUE_SIZE);
    expect_true(w->nodes[0].bytes_received < VALUE_SIZE);
    world_run(w, WORLD_S);
    expect_everywhere(w, "k0", "not set");
    world_close(w);
}

GB_TEST(offers, a_leave_delivers_a_write_that_replaced_the_offered_value)
{
    world *w = open_answered_offer(t);
    set(w, 1, "k0", "last");
    world_check(w);
    leave(w, 1);
    expect_everywhere(w, "k0", "last");
    world_close(w);
}

GB_TEST(offers, a_waiting_lane_holds_up_no_other)
{
    world *w = open_answered_offer(t);
    world_set(w, 1, "own", "v");
    world_run(w, LATENCY + WORLD_MS);
    expect_true(world_has(w, 0, 1, "own", "v"));
    expect_true(received_copy(w) == NULL);
    world_close(w);
}

GB_TEST(offers, a_node_does_not_receive_what_it_has_restored)
{
    world *w = open_pair(t, 0);
    set_many(w, 0, 10, VALUE_SIZE);
    world_run(w, WORLD_S);
    directory stored = save(w, 1);
    leave(w, 1);
    w->nodes[1].bytes_received = 0;
    start(w, 1, 0, (start_options){.stored = &stored});
    discard(&stored);
    world_run(w, 5 * WORLD_S);
    expect_true(world_is_converged(w, NULL));
    expect_true(w->nodes[1].bytes_received < VALUE_SIZE);
    world_close(w);
}

GB_TEST(offers, a_joiner_syncs_while_copies_keep_coming)
{
    world *w = world_open(
        t, &(world_options){.node_count = 3, .has_detector = true, .latency_us = 2 * LATENCY});
    start(w, 0, 0, (start_options){0});
    start(w, 1, 0, (start_options){0});
    for (uint32_t i = 0; i < 200; i++) {
        if (i == 60) {
            start(w, 2, 0, (start_options){0});
        }
        set_many(w, 0, 4, 3000);
    }
    expect_true(engine(w, 2)->sync.is_synced);
    world_close(w);
}

typedef enum bad_frame {
    BAD_REFERENCE,
    BAD_REFERENCE_AFTER_CLOSE,
    BAD_REFERENCE_TO_LACKED_VALUE,
    BAD_FIRST_GROUP,
    BAD_OFFER_COUNT,
    BAD_UNASKED_ANSWER,
    BAD_ANSWER_SIZE,
    BAD_FRAME_COUNT,
} bad_frame;

static void write_reference(world *w, gb_out *out, uint8_t position)
{
    gb_test *t = w->test;
    const uint8_t bytes[] = {0, position};
    const gb_delta delta = {.version = 99, .type = GB_VALUE_BYTES, .value = {bytes, sizeof bytes}};
    gb_deltas_writer writer;
    gb_deltas_begin(&writer, out, engine(w, 1)->self->slot, GB_LANE_SYSTEM, 0, 0, SIZE_MAX);
    expect_true(gb_deltas_try_add(&writer, &delta));
    expect_ok(gb_deltas_end(&writer, delta.version, delta.version, 0));
}

static void write_bad_frame(world *w, bad_frame kind, gb_out *out)
{
    gb_test *t = w->test;
    const gb_offer_entry other_value = {.group = TEXT("shared/g"), .key = TEXT("k0")};
    uint32_t index = engine(w, 1)->self->slot;
    switch (kind) {
    case BAD_REFERENCE:
        write_reference(w, out, 1);
        break;
    case BAD_REFERENCE_AFTER_CLOSE:
    case BAD_REFERENCE_TO_LACKED_VALUE:
        expect_ok(gb_offer_encode(out, index, &other_value, kind != BAD_REFERENCE_AFTER_CLOSE));
        write_reference(w, out, 0);
        break;
    case BAD_FIRST_GROUP:
        expect_ok(gb_offer_encode(out, index, &(gb_offer_entry){.key = TEXT("k0")}, 1));
        break;
    case BAD_OFFER_COUNT:
        for (uint32_t i = 0; i <= GB_OFFERS_OPEN_MAX; i++) {
            expect_ok(gb_offer_encode(out, i, &other_value, 1));
        }
        break;
    default:
        expect_ok(gb_offer_ack_encode(out, TEXT("long")));
        break;
    }
}

GB_TEST(offers, a_bad_frame_closes_only_the_link)
{
    for (bad_frame kind = 0; kind < BAD_FRAME_COUNT; kind++) {
        world *w = open_answered_offer(t);
        uint32_t victim = kind == BAD_ANSWER_SIZE ? 1 : 0;
        uint64_t id = link_to(w, victim, 1 - victim)->id;
        gb_out out;
        gb_out_init(&out, t->allocator);
        write_bad_frame(w, kind, &out);
        gb_engine_received(engine(w, victim), w->now, id, gb_slice_make(out.base, out.len));
        gb_out_deinit(&out);
        const gb_link *link = link_find(engine(w, victim), id);
        expect_true(link == NULL || !link_is_member(link));
        world_flush(w, victim);
        world_run(w, 10 * WORLD_S);
        expect_uint(gb_write_view(received_copy(w)).value.len, VALUE_SIZE);
        world_check(w);
        world_close(w);
    }
}

GB_TEST(offers, a_truncated_offer_is_malformed)
{
    const gb_offer_entry entries[] = {{GROUP, TEXT("a"), {1}}, {GROUP, TEXT("b"), {2}}};
    gb_out out;
    gb_out_init(&out, t->allocator);
    expect_ok(gb_offer_encode(&out, 300, entries, 2));
    size_t whole = out.len - GB_FRAME_HEADER_SIZE;
    for (size_t size = 0; size <= whole; size++) {
        uint32_t index;
        gb_list_cursor cursor;
        gb_slice payload = gb_slice_make(out.base + GB_FRAME_HEADER_SIZE, size);
        expect_err(gb_offer_decode(payload, &index, &cursor), size < whole ? GB_EMALFORMED : GB_OK);
    }
    gb_out_deinit(&out);
}
