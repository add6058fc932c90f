/* SPDX-License-Identifier: Apache-2.0 */
/* test_majority.c: the dead members that a receipt leaves out, and receipts from a majority. */
#include "shared_world.h"

#include "engine/driver.h"
#include "engine/messaging/receipt_list.h"

#define TIMEOUT (10 * WORLD_S)
#define RETENTION (60 * WORLD_S)

static const gb_call ALL = {.kind = GB_CALL_RECEIPT};
static const gb_call MAJORITY = {.kind = GB_CALL_RECEIPT, .flags = GB_CALL_NEEDS_MAJORITY};
static const gb_call SHARED_MAJORITY = {.kind = GB_CALL_SHARED_RECEIPT,
                                        .flags = GB_CALL_NEEDS_MAJORITY};

static void note_end(world_node *node, const gb_event *event, void *user)
{
    (void)node;
    if (event->kind == GB_EVENT_CALL_DONE) {
        *(gb_event *)user = *event;
    }
}

/* It has room for one more node. */
static world *open_members(gb_test *t, uint32_t count, gb_event *end)
{
    world_options options = {.node_count = count + 1,
                             .has_detector = true,
                             .settings = {.departed_retention_us = RETENTION},
                             .on_event = note_end,
                             .on_event_user = end};
    world *w = world_open(t, &options);
    start(w, 0, 0, (start_options){0});
    for (uint32_t i = 1; i < count; i++) {
        join(w, i, 0, (start_options){0});
    }
    world_run(w, WORLD_S);
    return w;
}

static void cut_off_first(world *w, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        w->nodes[i].part = 1;
    }
    separate_parts(w);
}

static void write_and_ask(world *w, uint32_t index, gb_call call)
{
    gb_test *t = w->test;
    if (call.kind == GB_CALL_SHARED_RECEIPT) {
        expect_ok(try_set(w, index, "k", "v", 0, NULL));
    } else {
        world_set(w, index, "k", "v");
    }
    *(gb_event *)w->options.on_event_user = (gb_event){0};
    call.size = sizeof call;
    call.timeout_us = TIMEOUT;
    call.group = GROUP;
    call.key = TEXT("k");
    expect_ok(gb_engine_call(engine(w, index), w->now, 1, &call));
    world_flush(w, index);
}

static bool has_ended(world *w, void *user)
{
    (void)w;
    return ((const gb_event *)user)->kind == GB_EVENT_CALL_DONE;
}

static gb_err await(world *w)
{
    gb_test *t = w->test;
    gb_event *end = w->options.on_event_user;
    expect_true(world_run_until(w, has_ended, end, TIMEOUT + WORLD_MS));
    return (gb_err)end->code;
}

static gb_err confirm(world *w, uint32_t index, gb_call call)
{
    write_and_ask(w, index, call);
    return await(w);
}

GB_TEST(majority, succeeds_only_on_a_side_with_more_than_half)
{
    gb_call many = MAJORITY;
    many.flags |= GB_CALL_HAS_KEYS;
    for (uint32_t count = 1; count <= 5; count++) {
        for (uint32_t side = 1; side <= count; side++) {
            gb_event end;
            world *w = open_members(t, count, &end);
            cut_off_first(w, side);
            gb_err expected = 2 * side > count ? GB_OK : GB_EINCOMPLETE;
            expect_err(confirm(w, 0, MAJORITY), expected);
            expect_err(confirm(w, 0, many), expected);
            expect_err(confirm(w, 0, SHARED_MAJORITY), expected);
            expect_uint(end.needed, count / 2);
            expect_ok(confirm(w, 0, ALL));
            expect_uint(end.count, side - 1);
            expect_uint(end.dead_count, count - side);
            world_close(w);
        }
    }
}

GB_TEST(majority, leaves_out_members_that_left_or_were_forgotten)
{
    gb_event end;
    world *w = open_members(t, 3, &end);
    leave(w, 2);
    cut_off_first(w, 1);
    expect_err(confirm(w, 0, MAJORITY), GB_EINCOMPLETE);
    expect_uint(end.dead_count, 1);
    forget(w, 0, 1);
    expect_ok(confirm(w, 0, MAJORITY));
    world_run(w, 2 * RETENTION);
    expect_ok(confirm(w, 0, MAJORITY));
    world_close(w);
}

GB_TEST(majority, does_not_shrink_when_members_die_during_the_wait)
{
    gb_event end;
    world *w = open_members(t, 3, &end);
    w->nodes[0].part = 1;
    write_and_ask(w, 0, MAJORITY);
    separate_parts(w);
    expect_err(await(w), GB_EINCOMPLETE);
    world_close(w);
}

GB_TEST(majority, outlasts_a_member_that_leaves_and_one_that_pauses)
{
    gb_event end;
    world *w = open_members(t, 3, &end);
    w->nodes[1].is_frozen = true;
    gb_engine_leave(engine(w, 2), w->now);
    world_flush(w, 2);
    world_kill(w, 2);
    write_and_ask(w, 0, MAJORITY);
    world_run(w, WORLD_S);
    expect_true(!has_ended(w, &end));
    w->nodes[1].is_frozen = false;
    expect_ok(await(w));
    world_close(w);
}

GB_TEST(majority, gets_no_confirmation_from_a_member_that_is_too_old)
{
    gb_event end;
    world *w = open_members(t, 1, &end);
    start(w, 1, 0, (start_options){.is_released = true});
    world_run(w, 2 * WORLD_S);
    expect_err(confirm(w, 0, SHARED_MAJORITY), GB_EINCOMPLETE);
    world_close(w);
}

GB_TEST(majority, is_counted_after_the_join)
{
    gb_event end;
    world *w = open_members(t, 4, &end);
    w->nodes[4].part = 1;
    start(w, 4, 0, (start_options){0});
    expect_err(confirm(w, 4, MAJORITY), GB_ETIMEDOUT);
    write_and_ask(w, 4, MAJORITY);
    w->nodes[4].part = 0;
    expect_ok(await(w));
    expect_uint(end.needed, 2);
    expect_uint(end.dead_count, 0);
    world_close(w);
}

GB_TEST(majority, fails_on_a_lone_node_that_has_reaped_the_others)
{
    gb_event end;
    world *w = open_members(t, 3, &end);
    cut_off_first(w, 1);
    world_run(w, 2 * RETENTION);
    expect_uint(engine(w, 0)->members.member_counts[GB_STATUS_DEAD], 0);
    expect_err(confirm(w, 0, MAJORITY), GB_EINCOMPLETE);
    expect_uint(end.dead_count, 2);
    expect_ok(confirm(w, 1, MAJORITY));
    expect_uint(end.dead_count, 0);
    w->nodes[0].part = 0;
    meet(w, 0, 1);
    expect_ok(confirm(w, 0, MAJORITY));
    expect_uint(end.dead_count, 0);
    world_close(w);
}

GB_TEST(majority, fails_on_a_minority_that_has_reaped_the_others)
{
    gb_event end;
    world *w = open_members(t, 5, &end);
    cut_off_first(w, 2);
    world_run(w, 3 * RETENTION);
    expect_err(confirm(w, 0, MAJORITY), GB_EINCOMPLETE);
    expect_uint(end.dead_count, 3);
    expect_ok(confirm(w, 2, MAJORITY));
    w->nodes[0].part = w->nodes[1].part = 0;
    meet(w, 0, 2);
    for (uint32_t i = 2; i < 5; i++) {
        leave(w, i);
    }
    expect_ok(confirm(w, 0, MAJORITY));
    expect_uint(end.needed, 1);
    world_close(w);
}

GB_TEST(majority, fails_after_a_full_stop_until_most_members_are_back)
{
    gb_event end;
    world *w = open_members(t, 5, &end);
    gb_address stored[4];
    for (uint32_t i = 1; i < 5; i++) {
        stored[i - 1] = (gb_address){.host = TEXT(w->nodes[i].host), .port = 7000};
        world_kill(w, i);
    }
    world_kill(w, 0);
    start(w, 0, 0, (start_options){0});
    gb_engine_restore_identity(engine(w, 0), &(gb_cluster_ids){0}, stored, 4);
    for (uint32_t i = 1; i <= 2; i++) {
        expect_err(confirm(w, 0, MAJORITY), GB_EINCOMPLETE);
        expect_uint(end.dead_count, 5 - i);
        join(w, i, 0, (start_options){0});
        world_run(w, WORLD_S);
    }
    expect_ok(confirm(w, 0, MAJORITY));
    world_close(w);
}

GB_TEST(majority, fails_on_a_seed_that_restarts_while_it_is_cut_off)
{
    gb_event end;
    world *w = open_members(t, 3, &end);
    cut_off_first(w, 1);
    world_kill(w, 0);
    w->nodes[0].join_flags = GB_JOIN_IS_SEED;
    start(w, 0, 1, (start_options){0});
    world_run(w, 20 * WORLD_S);
    expect_err(confirm(w, 0, SHARED_MAJORITY), GB_EINCOMPLETE);
    expect_uint(end.dead_count, 1);
    w->nodes[0].part = 0;
    meet(w, 0, 1);
    expect_ok(confirm(w, 0, SHARED_MAJORITY));
    expect_uint(end.dead_count, 0);
    world_close(w);
}

GB_TEST(majority, the_dead_count_follows_the_filter)
{
    gb_event end;
    world *w = open_members(t, 3, &end);
    const gb_tag tag = {TEXT("role"), TEXT("web")};
    const gb_slice name = TEXT("n02");
    expect_ok(gb_engine_set_tag(engine(w, 1), w->now, tag.key, tag.value));
    world_flush(w, 1);
    world_run(w, WORLD_S);
    cut_off_first(w, 1);
    gb_call call = {
        .kind = GB_CALL_EVENT, .topic = TEXT("t"), .filter = {.tags = &tag, .tag_count = 1}};
    expect_ok(confirm(w, 0, call));
    expect_uint(end.dead_count, 1);
    call.filter = (gb_member_filter){.names = &name, .name_count = 1};
    expect_err(confirm(w, 0, call), GB_EINCOMPLETE);
    expect_uint(end.dead_count, 0);
    call.filter.statuses = 1u << GB_STATUS_ALIVE;
    expect_ok(confirm(w, 0, call));
    expect_uint(end.dead_count, 1);
    world_close(w);
}

GB_TEST(majority, is_refused_with_a_count_a_filter_or_another_kind)
{
    gb_call valid = MAJORITY;
    valid.size = sizeof valid;
    valid.timeout_us = TIMEOUT;
    valid.group = GROUP;
    valid.topic = TEXT("t");
    expect_ok(gb_call_check(&valid, NULL));
    const gb_tag tag = {TEXT("role"), TEXT("web")};
    gb_call calls[] = {valid, valid, valid, valid, valid};
    calls[0].needed = 1;
    calls[1].kind = GB_CALL_QUERY;
    calls[2].filter.statuses = 1u << GB_STATUS_ALIVE;
    calls[3].filter = (gb_member_filter){.tags = &tag, .tag_count = 1};
    calls[4].filter = (gb_member_filter){.names = &tag.key, .name_count = 1};
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        expect_err(gb_call_check(&calls[i], NULL), GB_EINVAL);
    }
}
