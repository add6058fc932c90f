/* SPDX-License-Identifier: Apache-2.0 */
/* A peer that means no harm, but whose answers are wrong. */
#include "foe.h"

#include "codec/transfers.h"

#define OWN 0u
#define THEIRS 1u

static uint64_t own_version(const foe *f)
{
    return gb_map_version(f->engine->self, GB_LANE_USER);
}

static void open_with_peer(gb_test *t, foe *f)
{
    foe_open(t, f, NULL);
    expect_ok(gb_engine_set(f->engine, f->now, GB_LANE_USER, gb_slice_from_str("g"),
                            gb_slice_from_str("k"), GB_VALUE_BYTES, gb_slice_from_str("v"), 0));
    accept_link(f);
    gb_hello hello = hello_of("faulty", 1);
    hello.features |= GB_FEATURE_PAUSE;
    expect_ok(gb_hello_encode(&f->out, GB_FRAME_HELLO, 0, &hello));
    say(f);
    define(f, OWN, "victim", 5);
    define(f, THEIRS, "faulty", 1);
    say(f);
}

static void state_version(foe *f, uint32_t index, uint64_t version)
{
    gb_test *t = f->t;
    gb_digest_writer w;
    gb_digest_begin(&w, &f->out, GB_FRAME_SYN, 1, 1);
    const gb_digest_entry entry = {
        .index = index, .lane_mask = GB_LANES_ALL, .version = {[GB_LANE_USER] = version}};
    gb_digest_put_entries(&w, &entry, 1);
    expect_ok(gb_digest_end(&w));
    say(f);
}

/* Answers the pull of the node's own lane with no entries, beginning at `from`. */
static void answer_nothing(foe *f, uint64_t from)
{
    gb_test *t = f->t;
    gb_deltas_writer w;
    gb_deltas_begin(&w, &f->out, OWN, GB_LANE_USER, from, 0, GB_CHUNK_SIZE);
    expect_ok(gb_deltas_end(&w, from, from, GB_DELTAS_PULLED));
    say(f);
}

static void keep_link_open(foe *f, uint64_t us)
{
    gb_test *t = f->t;
    expect_ok(gb_empty_encode(&f->out, GB_FRAME_PING, 1));
    say(f);
    wait(f, us);
}

GB_TEST(faulty_answers, a_version_in_a_digest_alone_causes_no_new_generation)
{
    foe f;
    open_with_peer(t, &f);
    uint32_t answered = 0;
    for (int second = 0; second < 40; second++) {
        state_version(&f, OWN, own_version(&f) + 8);
        state_version(&f, OWN, own_version(&f) + 8); /* also during the comparison */
        for (; answered < f.frames[GB_FRAME_PULL]; answered++) {
            answer_nothing(&f, 0);
        }
        wait(&f, WORLD_S);
    }
    expect_uint(f.events[GB_EVENT_GENERATION], 0);
    expect_false(f.is_closed);
    expect_uint(answered, 3); /* one comparison in each link timeout */
    foe_close(&f);
}

GB_TEST(faulty_answers, a_version_that_the_peer_backs_with_data_causes_one_and_names_the_peer)
{
    foe f;
    open_with_peer(t, &f);
    state_version(&f, OWN, 9);
    expect_uint(f.frames[GB_FRAME_PULL], 1);
    tell_delta(&f, OWN, GB_LANE_USER, 0, 9, "g", gb_slice_from_str("other"),
               gb_slice_from_str("v"));
    gb_engine_received(f.engine, f.now, f.link, gb_slice_make(f.out.base, f.out.len));
    gb_engine_flush(f.engine, f.now);
    uint32_t count = 0;
    for (gb_effect effect; gb_engine_effect_next(f.engine, &effect);) {
        if (effect.kind == GB_EFFECT_SEND) {
            gb_engine_recycle(f.engine, &effect.buffer);
        } else if (effect.kind == GB_EFFECT_NOTIFY && effect.event->kind == GB_EVENT_GENERATION) {
            count++;
            expect_true(gb_slice_equal(effect.event->name, gb_slice_from_str("faulty")));
            expect_true(gb_slice_equal(effect.event->text, gb_slice_from_str(EVIDENCE_IN_LANE)));
        }
    }
    expect_uint(count, 1);
    foe_close(&f);
}

GB_TEST(faulty_answers, a_pull_whose_answers_skip_the_requested_part_slows_down_and_ends)
{
    foe f;
    open_with_peer(t, &f);
    state_version(&f, OWN, own_version(&f) + 1);
    gb_time_us end = f.now + f.engine->settings.link_timeout_us + WORLD_S;
    answer_nothing(&f, own_version(&f));
    expect_uint(f.frames[GB_FRAME_PULL], 2); /* a correct peer may do that once */
    for (uint32_t answered = 1; f.now < end && !f.is_closed;) {
        if (answered < f.frames[GB_FRAME_PULL]) {
            answered++;
            answer_nothing(&f, own_version(&f));
        }
        keep_link_open(&f, 10 * WORLD_MS);
    }
    expect_true(f.frames[GB_FRAME_PULL] < 15);
    expect_true(f.is_closed);
    expect_uint(f.events[GB_EVENT_GENERATION], 0);
    foe_close(&f);
}

GB_TEST(faulty_answers, a_resume_that_is_paused_again_is_not_repeated_at_once)
{
    foe f;
    open_with_peer(t, &f);
    const gb_lane_entry paused = {.index = THEIRS, .lane = GB_LANE_USER, .version = 9};
    state_version(&f, THEIRS, 9);
    for (uint32_t ms = 0, answered = 0; ms < 1000; ms++) {
        if (answered <
            f.frames[GB_FRAME_PULL] + f.frames[GB_FRAME_RESUME] + f.frames[GB_FRAME_GRAFT]) {
            answered++;
            expect_ok(gb_lane_list_encode(&f.out, GB_FRAME_PAUSED, &paused, 1));
            say(&f);
        }
        wait(&f, WORLD_MS);
    }
    expect_false(f.is_closed);
    expect_true(f.frames[GB_FRAME_RESUME] > 1 && f.frames[GB_FRAME_RESUME] <= 10);
    foe_close(&f);
}
