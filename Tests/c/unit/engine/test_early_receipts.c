/* SPDX-License-Identifier: Apache-2.0 */
/* test_early_receipts.c: receipts on a node that does not know its cluster yet. */
#include "shared_world.h"

#define ID 1
#define TIMEOUT (10 * WORLD_S)

static const uint8_t KINDS[] = {GB_CALL_RECEIPT, GB_CALL_SHARED_RECEIPT};

typedef struct outcome {
    bool is_done;
    gb_err code;
    uint64_t confirmed_count;
    char text[256];
} outcome;

static void note_outcome(world_node *node, const gb_event *event, void *user)
{
    (void)node;
    outcome *o = user;
    if (event->kind == GB_EVENT_CALL_DONE) {
        o->is_done = true;
        o->code = (gb_err)event->code;
        o->confirmed_count = event->count;
        (void)snprintf(o->text, sizeof o->text, "%.*s", (int)event->payload.len,
                       event->payload.len > 0 ? (const char *)event->payload.base : "");
    }
}

/* Starts nodes 0 and 1. Node 2 is left to the test. */
static world *open_pair(gb_test *t, outcome *o, start_options first)
{
    world_options options = {.node_count = 3,
                             .has_detector = true,
                             .byte_rate = 100000,
                             .on_event = note_outcome,
                             .on_event_user = o};
    world *w = world_open(t, &options);
    start(w, 0, 0, first);
    join(w, 1, 0, (start_options){0});
    world_run(w, 2 * WORLD_S);
    return w;
}

static void ask(world *w, uint32_t index, gb_call call)
{
    gb_test *t = w->test;
    *(outcome *)w->options.on_event_user = (outcome){0};
    call.size = sizeof call;
    call.timeout_us = TIMEOUT;
    call.group = GROUP;
    call.key = TEXT("k");
    expect_ok(gb_engine_call(engine(w, index), w->now, ID, &call));
    world_flush(w, index);
}

static void write_and_ask(world *w, uint32_t index, gb_call call)
{
    gb_test *t = w->test;
    if (call.kind == GB_CALL_RECEIPT) {
        world_set(w, index, "k", "new");
    } else {
        expect_ok(try_set(w, index, "k", "new", 0, NULL));
    }
    ask(w, index, call);
}

static bool is_done(world *w, void *user)
{
    (void)w;
    return ((const outcome *)user)->is_done;
}

static gb_err await(world *w)
{
    gb_test *t = w->test;
    outcome *o = w->options.on_event_user;
    expect_true(world_run_until(w, is_done, o, TIMEOUT + WORLD_MS));
    return o->code;
}

static void start_cut_off(world *w)
{
    w->nodes[2].part = 1;
    start(w, 2, 0, (start_options){0});
}

GB_TEST(early_receipts, fail_on_a_node_that_cannot_join)
{
    for (uint32_t i = 0; i < 2 * sizeof KINDS; i++) {
        outcome o;
        world *w = open_pair(t, &o, (start_options){0});
        start_cut_off(w);
        write_and_ask(w, 2, (gb_call){.kind = KINDS[i / 2], .needed = i % 2});
        if (i % 2 == 0) {
            expect_err(await(w), GB_ETIMEDOUT);
            expect_slice(TEXT(o.text), TEXT("the node has not joined a cluster"));
        } else {
            expect_err(await(w), GB_EINCOMPLETE);
            expect_uint(o.confirmed_count, 0);
        }
        world_close(w);
    }
}

GB_TEST(early_receipts, select_their_members_after_the_join)
{
    for (uint32_t i = 0; i < sizeof KINDS; i++) {
        outcome o;
        world *w = open_pair(t, &o, (start_options){0});
        start_cut_off(w);
        write_and_ask(w, 2, (gb_call){.kind = KINDS[i]});
        world_run(w, WORLD_S);
        w->nodes[2].part = 0;
        expect_ok(await(w));
        expect_uint(o.confirmed_count, 2);
        world_close(w);
    }
}

GB_TEST(early_receipts, keep_a_copy_of_their_filter)
{
    outcome o;
    world *w = open_pair(t, &o, (start_options){0});
    expect_ok(gb_engine_set_tag(engine(w, 1), w->now, TEXT("role"), TEXT("web")));
    start(w, 2, 0, (start_options){0});
    char text[] = "n00n01roleweb";
    const gb_slice names[] = {gb_slice_make(text, 3), gb_slice_make(text + 3, 3)};
    const gb_tag tag = {gb_slice_make(text + 6, 4), gb_slice_make(text + 10, 3)};
    const gb_member_filter filter = {.name_count = 2, .names = names, .tag_count = 1, .tags = &tag};
    write_and_ask(w, 2, (gb_call){.kind = GB_CALL_RECEIPT, .filter = filter});
    memset(text, 'x', sizeof text);
    expect_ok(await(w));
    expect_uint(o.confirmed_count, 1);
    world_close(w);
}

GB_TEST(early_receipts, hold_if_the_node_must_take_another_generation)
{
    outcome o;
    world *w = open_pair(t, &o, (start_options){0});
    const uint32_t seed = 0;
    world_start_with(w, 2, "n02", 1000, &seed, 1);
    world_run(w, WORLD_S);
    world_kill(w, 2);
    world_start_with(w, 2, "n02", 5, &seed, 1);
    write_and_ask(w, 2, (gb_call){.kind = GB_CALL_RECEIPT});
    expect_ok(await(w));
    expect_true(engine(w, 2)->self->generation > 1000);
    expect_uint(o.confirmed_count, 2);
    expect_true(world_has(w, 1, 2, "k", "new"));
    world_close(w);
}

GB_TEST(early_receipts, can_be_cancelled_and_end_with_the_node)
{
    outcome o;
    world *w = open_pair(t, &o, (start_options){0});
    start_cut_off(w);
    write_and_ask(w, 2, (gb_call){.kind = GB_CALL_RECEIPT});
    gb_engine_cancel(engine(w, 2), w->now, ID);
    world_flush(w, 2);
    expect_err(await(w), GB_ECANCELLED);
    ask(w, 2, (gb_call){.kind = GB_CALL_RECEIPT});
    leave(w, 2);
    expect_err(await(w), GB_ECLOSED);
    start_cut_off(w);
    write_and_ask(w, 2, (gb_call){.kind = GB_CALL_RECEIPT});
    world_close(w);
}

GB_TEST(early_receipts, succeed_in_a_cluster_of_one)
{
    for (uint32_t i = 0; i < 2 * sizeof KINDS; i++) {
        outcome o;
        world *w = open_pair(t, &o, (start_options){0});
        bool awaits_former = i % 2 == 1;
        w->nodes[2].join_flags = awaits_former ? GB_JOIN_AWAITS_FORMER_MEMBERS : 0;
        start(w, 2, 2, (start_options){0});
        write_and_ask(w, 2, (gb_call){.kind = KINDS[i / 2]});
        expect_true(o.is_done != awaits_former);
        world_run(w, 3 * WORLD_S);
        expect_true(o.is_done);
        expect_ok(o.code);
        expect_uint(o.confirmed_count, 0);
        world_close(w);
    }
}

GB_TEST(early_receipts, of_a_restarted_seed_reach_its_former_members)
{
    for (uint32_t i = 0; i < sizeof KINDS; i++) {
        outcome o;
        world *w = open_pair(t, &o, (start_options){0});
        world_kill(w, 0);
        world_run(w, WORLD_S);
        w->nodes[0].join_flags = GB_JOIN_AWAITS_FORMER_MEMBERS;
        start(w, 0, 0, (start_options){0});
        write_and_ask(w, 0, (gb_call){.kind = KINDS[i]});
        expect_ok(await(w));
        expect_uint(o.confirmed_count, 1);
        world_close(w);
    }
}

GB_TEST(early_receipts, need_minimum_members_unless_a_count_of_an_own_value_is_met)
{
    outcome o;
    world *w = open_pair(t, &o, (start_options){0});
    w->nodes[2].minimum_members = 4;
    start(w, 2, 0, (start_options){0});
    for (uint32_t i = 0; i < sizeof KINDS; i++) {
        write_and_ask(w, 2, (gb_call){.kind = KINDS[i]});
        expect_err(await(w), GB_ETIMEDOUT);
        expect_slice(TEXT(o.text), TEXT("the node sees 3 of 4 members alive (MinimumMembers)"));
    }
    ask(w, 2, (gb_call){.kind = GB_CALL_RECEIPT, .needed = 2});
    expect_ok(await(w));
    ask(w, 2, (gb_call){.kind = GB_CALL_RECEIPT, .needed = 3});
    expect_err(await(w), GB_EINCOMPLETE);
    ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT, .needed = 1});
    expect_err(await(w), GB_EINCOMPLETE);
    world_close(w);
}

GB_TEST(early_receipts, of_own_values_do_not_wait_for_the_values_of_others)
{
    outcome o;
    world *w = open_pair(t, &o, (start_options){0});
    set_many(w, 0, 300, 1000);
    world_run(w, 10 * WORLD_S);
    start(w, 2, 0, (start_options){0});
    write_and_ask(w, 2, (gb_call){.kind = GB_CALL_RECEIPT});
    expect_ok(await(w));
    expect_uint(o.confirmed_count, 2);
    expect_false(engine(w, 2)->sync.is_synced);
    world_close(w);
}

/* The clock of node 0 is ahead, and both members have its write of the key. NULL deletes. */
static world *open_after_a_write_from_ahead(gb_test *t, outcome *o, const char *value)
{
    world *w = open_pair(t, o, (start_options){.clock_us = 30 * (int64_t)WORLD_S});
    set(w, 0, "k", "first");
    set(w, 0, "k", value);
    return w;
}

static void expect_loss_and_write_again(world *w)
{
    gb_test *t = w->test;
    const outcome *o = w->options.on_event_user;
    expect_err(await(w), GB_EAGAIN);
    expect_true(strstr(o->text, "write it again") != NULL);
    write_and_ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT});
    expect_ok(await(w));
    expect_everywhere(w, "k", "new");
    world_close(w);
}

GB_TEST(early_receipts, fail_if_the_write_loses_against_an_earlier_write_or_deletion)
{
    const char *const values[] = {"old", NULL};
    for (uint32_t i = 0; i < 4; i++) {
        outcome o;
        world *w = open_after_a_write_from_ahead(t, &o, values[i / 2]);
        start(w, 2, 0, (start_options){0});
        write_and_ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT, .needed = i % 2});
        expect_loss_and_write_again(w);
    }
}

GB_TEST(early_receipts, fail_if_the_write_is_dated_below_a_purged_deletion)
{
    outcome o;
    world *w = open_after_a_write_from_ahead(t, &o, NULL);
    force_purge(w, 0);
    start(w, 2, 0, (start_options){0});
    write_and_ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT});
    expect_loss_and_write_again(w);
}

GB_TEST(early_receipts, fail_if_a_deletion_loses)
{
    outcome o;
    world *w = open_after_a_write_from_ahead(t, &o, "old");
    start(w, 2, 0, (start_options){0});
    expect_ok(try_set(w, 2, "k", NULL, 0, NULL));
    ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT});
    expect_loss_and_write_again(w);
}

GB_TEST(early_receipts, a_lost_write_also_fails_a_receipt_that_starts_after_the_sync)
{
    outcome o;
    world *w = open_after_a_write_from_ahead(t, &o, "old");
    start(w, 2, 0, (start_options){0});
    expect_ok(try_set(w, 2, "k", "new", 0, NULL));
    world_run(w, 5 * WORLD_S);
    expect_true(engine(w, 2)->sync.is_synced);
    ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT});
    expect_loss_and_write_again(w);
}

GB_TEST(early_receipts, succeed_if_the_write_wins)
{
    outcome o;
    world *w = open_pair(t, &o, (start_options){0});
    set(w, 0, "k", "old");
    start(w, 2, 0, (start_options){0});
    write_and_ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT});
    expect_ok(await(w));
    expect_everywhere(w, "k", "new");
    world_close(w);
}

/* A member that is itself catching up can get the greater write after the writer has synced. */
GB_TEST(early_receipts, fail_if_only_a_member_has_the_greater_write_of_another_process)
{
    for (uint32_t rival = 0; rival <= 2; rival += 2) {
        outcome o;
        world *w = open_pair(t, &o, (start_options){0});
        start(w, 2, 0, (start_options){0});
        write_and_ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT});
        while (!engine(w, 2)->sync.is_synced && !o.is_done) {
            world_run(w, 10);
        }
        set(w, rival, "k", "greater");
        expect_err(await(w), rival == 2 ? GB_OK : GB_EAGAIN);
        world_close(w);
    }
}

/* The seed restarts empty and meets the writer first. Only node 1 has the earlier write. */
GB_TEST(early_receipts, are_not_confirmed_by_a_seed_that_awaits_its_former_members)
{
    for (int does_return = 0; does_return < 2; does_return++) {
        outcome o;
        world *w = open_after_a_write_from_ahead(t, &o, "old");
        world_kill(w, 0);
        w->nodes[1].part = 1;
        w->nodes[0].join_flags = GB_JOIN_AWAITS_FORMER_MEMBERS;
        start(w, 0, 0, (start_options){0});
        start(w, 2, 0, (start_options){0});
        write_and_ask(w, 2, (gb_call){.kind = GB_CALL_SHARED_RECEIPT});
        world_run(w, WORLD_S);
        expect_false(o.is_done);
        if (does_return) {
            w->nodes[1].part = 0;
            meet(w, 1, 0);
            expect_loss_and_write_again(w);
        } else {
            expect_ok(await(w));
            world_close(w);
        }
    }
}
