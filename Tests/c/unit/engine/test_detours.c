/* SPDX-License-Identifier: Apache-2.0 */
/* Calls find a way around broken links, and around relays that are alive but hardly work. No
 * detector acts here, so no suspicion helps a call. */
#include "world.h"

#include "engine/messaging/breaks.h"
#include "engine/messaging/outbound.h"

#define MEMBERS_MAX 200u
#define CALLER 0u

/* The bridge reaches both other regions, whose link can fail. */
typedef enum region { WEST, EAST, BRIDGE } region;
typedef enum outage { OUTAGE_NONE, OUTAGE_BOTH_WAYS, OUTAGE_WESTWARDS, OUTAGE_EASTWARDS } outage;

typedef struct cluster {
    world *world;
    uint32_t count;
    uint32_t bridge_count; /* the last members */
    bool is_caller_on_bridge;
    outage outage;
    size_t lost_bytes; /* that were sent into the outage */
    uint64_t id;
    bool is_done;
    gb_err code;
    uint32_t success_count;
    uint32_t runs[MEMBERS_MAX];
    bool holds_answers;
} cluster;

static uint8_t payload[256 * GB_KIB];

static region region_of(const cluster *c, uint32_t index)
{
    if (index >= c->count - c->bridge_count || (index == CALLER && c->is_caller_on_bridge)) {
        return BRIDGE;
    }
    return index % 2 == 0 ? WEST : EAST;
}

static bool is_cut(const world *w, uint32_t from, uint32_t to)
{
    const cluster *c = w->options.on_event_user;
    if (region_of(c, from) == WEST && region_of(c, to) == EAST) {
        return c->outage == OUTAGE_BOTH_WAYS || c->outage == OUTAGE_EASTWARDS;
    }
    if (region_of(c, from) == EAST && region_of(c, to) == WEST) {
        return c->outage == OUTAGE_BOTH_WAYS || c->outage == OUTAGE_WESTWARDS;
    }
    return false;
}

static void on_send(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    cluster *c = user;
    c->lost_bytes += is_cut(c->world, from, to) ? bytes.len : 0;
}

static void on_event(world_node *node, const gb_event *event, void *user)
{
    cluster *c = user;
    if (event->kind == GB_EVENT_CALL || event->kind == GB_EVENT_USER) {
        c->runs[node->index]++;
    }
    if (event->kind == GB_EVENT_CALL && !c->holds_answers) {
        (void)gb_engine_answer(node->engine, node->world->now, event->call, GB_OK, event->payload);
    } else if (event->kind == GB_EVENT_ANSWER && event->call == c->id) {
        c->success_count += event->code == GB_OK ? 1 : 0;
    } else if (event->kind == GB_EVENT_CALL_DONE && event->call == c->id) {
        c->is_done = true;
        c->code = (gb_err)event->code;
    }
}

static void cluster_open(cluster *c, gb_test *t, world_options options, uint32_t bridge_count,
                         bool has_zones)
{
    static const char *const zones[] = {"west", "east", "bridge"};
    *c = (cluster){.count = options.node_count, .bridge_count = bridge_count};
    options.has_detector = true; /* so that no member adopts the verdicts of others */
    options.latency_us = WORLD_MS;
    options.is_cut = is_cut;
    options.on_send = on_send;
    options.on_event = on_event;
    options.on_event_user = c;
    world *w = world_open(t, &options);
    c->world = w;
    for (uint32_t i = 0; i < c->count; i++) {
        world_start(w, i, 0);
        gb_engine *e = w->nodes[i].engine;
        expect_ok(gb_engine_serve(e, gb_slice_from_str("echo"), true));
        if (has_zones) {
            expect_ok(gb_engine_set_tag(e, w->now, gb_slice_from_str("zone"),
                                        gb_slice_from_str(zones[region_of(c, i)])));
        }
        world_flush(w, i);
        world_run(w, 10 * WORLD_MS);
    }
    world_run(w, 8 * WORLD_S);
    expect_true(world_run_until(w, world_is_converged, NULL, 30 * WORLD_S));
}

static gb_engine *caller_engine(const cluster *c)
{
    return c->world->nodes[CALLER].engine;
}

static uint64_t reroutes(const cluster *c)
{
    return caller_engine(c)->calls.state->reroutes;
}

static gb_call prepare(cluster *c, gb_call call)
{
    c->id++;
    c->is_done = false;
    c->success_count = 0;
    memset(c->runs, 0, sizeof c->runs);
    call.size = sizeof call;
    call.topic = gb_slice_from_str("echo");
    call.group = gb_slice_from_str("g");
    call.key = gb_slice_from_str("k");
    call.timeout_us = call.timeout_us == 0 ? 10 * WORLD_S : call.timeout_us;
    return call;
}

static void start(cluster *c, gb_call call)
{
    gb_test *t = c->world->test;
    call = prepare(c, call);
    expect_ok(gb_engine_call(caller_engine(c), c->world->now, c->id, &call));
    world_flush(c->world, CALLER);
}

static void emit(cluster *c, gb_call call)
{
    gb_test *t = c->world->test;
    call = prepare(c, call);
    expect_ok(gb_engine_emit(caller_engine(c), c->world->now, &call));
    world_flush(c->world, CALLER);
}

static bool is_done(world *w, void *user)
{
    (void)w;
    return ((const cluster *)user)->is_done;
}

static void expect_success(cluster *c, gb_call call, uint64_t bound)
{
    gb_test *t = c->world->test;
    start(c, call);
    expect_true(world_run_until(c->world, is_done, c, bound));
    expect_ok(c->code);
}

/* `except` may be MEMBERS_MAX. */
static void expect_one_run_each(const cluster *c, uint32_t except)
{
    gb_test *t = c->world->test;
    for (uint32_t i = 0; i < c->count; i++) {
        if (i != except) {
            expect_uint(c->runs[i], 1);
        }
    }
}

static void forget_breaks(cluster *c)
{
    caller_engine(c)->calls.state->breaks.count = 0;
}

/* Each kind of call has to find the way itself. */
static void expect_all_kinds_pass(cluster *c, uint64_t bound)
{
    for (int kind = GB_CALL_QUERY; kind <= GB_CALL_EVENT; kind++) {
        forget_breaks(c);
        expect_success(c, (gb_call){.kind = (uint8_t)kind}, bound);
        expect_one_run_each(c, MEMBERS_MAX);
    }
    forget_breaks(c);
    gb_call request = {.kind = GB_CALL_REQUEST, .to = gb_slice_from_str("node-1")};
    expect_success(c, request, bound + WORLD_S);

    forget_breaks(c);
    emit(c, (gb_call){.kind = GB_CALL_EVENT});
    world_run(c->world, bound);
    expect_one_run_each(c, MEMBERS_MAX);

    forget_breaks(c);
    world_set(c->world, CALLER, "k", "v");
    expect_success(c, (gb_call){.kind = GB_CALL_RECEIPT}, 10 * WORLD_S);
}

static void check_lasting_outage(gb_test *t, uint32_t count, uint32_t bridge_count, bool has_zones)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = count}, bridge_count, has_zones);
    c.outage = OUTAGE_BOTH_WAYS;
    world_run(c.world, 30 * WORLD_S);
    expect_all_kinds_pass(&c, 3 * WORLD_S);
    world_check(c.world);
    world_close(c.world);
}

GB_TEST(detours, calls_pass_through_a_third_region)
{
    const uint32_t counts[] = {16, 21, 60};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        check_lasting_outage(t, counts[i], counts[i] / 3, false);
        check_lasting_outage(t, counts[i], counts[i] / 3, true);
    }
}

GB_TEST(detours, calls_pass_through_a_single_bridge)
{
    const uint32_t counts[] = {16, 21, 60};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        check_lasting_outage(t, counts[i], 1, false);
        check_lasting_outage(t, counts[i], 1, true);
    }
}

GB_TEST(detours, calls_reach_a_member_whose_ring_neighbours_are_all_cut_off)
{
    check_lasting_outage(t, MEMBERS_MAX, 1, false); /* these names have such a member */
}

GB_TEST(detours, calls_pass_around_a_one_way_cut)
{
    for (uint32_t count = 16; count <= 21; count += 5) {
        for (int kind = OUTAGE_WESTWARDS; kind <= OUTAGE_EASTWARDS; kind++) {
            cluster c;
            cluster_open(&c, t, (world_options){.node_count = count}, 1, false);
            c.outage = (outage)kind;
            world_run(c.world, 30 * WORLD_S);
            expect_all_kinds_pass(&c, WORLD_S);
            world_close(c.world);
        }
    }
}

GB_TEST(detours, a_call_does_not_wait_for_the_timeout_of_a_silent_link)
{
    for (uint32_t count = 16; count <= 21; count += 5) {
        for (int kind = OUTAGE_BOTH_WAYS; kind <= OUTAGE_WESTWARDS; kind++) {
            cluster c;
            world_options options = {.node_count = count, .settings.link_timeout_us = 60 * WORLD_S};
            cluster_open(&c, t, options, 1, false);
            c.outage = (outage)kind;
            expect_success(&c, (gb_call){.kind = GB_CALL_QUERY}, 10 * WORLD_S);
            expect_one_run_each(&c, MEMBERS_MAX);
            world_close(c.world);
        }
    }
}

GB_TEST(detours, a_relay_reports_a_silent_link_and_queues_no_further_call_on_it)
{
    cluster c;
    world_options options = {.node_count = 21, .settings.link_timeout_us = 60 * WORLD_S};
    cluster_open(&c, t, options, 0, false);
    c.is_caller_on_bridge = true;
    c.outage = OUTAGE_BOTH_WAYS;
    expect_success(&c, (gb_call){.kind = GB_CALL_QUERY, .timeout_us = 60 * WORLD_S}, 10 * WORLD_S);
    world_run(c.world, 10 * WORLD_S);
    forget_breaks(&c);
    c.lost_bytes = 0;
    const gb_call event = {.kind = GB_CALL_EVENT, .payload = {payload, 8 * GB_KIB}};
    expect_success(&c, event, 100 * WORLD_MS);
    expect_true(c.lost_bytes < event.payload.len);
    world_close(c.world);
}

GB_TEST(detours, later_calls_know_the_way_until_the_breaks_expire)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 21}, 1, false);
    const gb_call query = {.kind = GB_CALL_QUERY};
    c.outage = OUTAGE_BOTH_WAYS;
    world_run(c.world, 20 * WORLD_S);
    expect_success(&c, query, WORLD_S);
    expect_success(&c, query, WORLD_S);
    uint64_t before = reroutes(&c);
    expect_true(before > 0);
    expect_success(&c, query, WORLD_S);
    expect_uint(reroutes(&c), before);

    c.outage = OUTAGE_NONE;
    world_run(c.world, BREAK_LIFETIME);
    expect_success(&c, query, WORLD_S);
    expect_uint(reroutes(&c), before);
    expect_uint(caller_engine(&c)->calls.state->breaks.count, 0);
    world_close(c.world);
}

GB_TEST(detours, an_old_break_does_not_bar_the_only_way)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 21}, 0, false);
    for (uint16_t one = 0; one < 21; one++) {
        for (uint16_t other = 0; other < one; other++) {
            expect_true(gb_breaks_add(caller_engine(&c), one, other));
        }
    }
    world_run(c.world, WORLD_MS);
    expect_success(&c, (gb_call){.kind = GB_CALL_QUERY}, 20 * WORLD_MS);
    expect_uint(reroutes(&c), 0);
    world_close(c.world);
}

static gb_outbound *open_call(const cluster *c)
{
    return GB_CONTAINER_OF(gb_list_first(&caller_engine(c)->calls.state->open), gb_outbound, node);
}

GB_TEST(detours, a_report_about_a_link_outside_the_route_is_followed_by_a_pause)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 21}, 0, false);
    c.holds_answers = true;
    start(&c, (gb_call){.kind = GB_CALL_QUERY});
    for (int i = 0; i < 1000; i++) {
        gb_call_message report = open_call(&c)->message;
        report.type = GB_MESSAGE_BROKEN;
        report.relay = gb_slice_from_str("node-1");
        report.child = gb_slice_from_str(i % 2 == 0 ? "node-1" : "nobody");
        outbound_from_branch(caller_engine(&c), &report);
        world_flush(c.world, CALLER);
        world_run(c.world, WORLD_MS);
    }
    expect_true(reroutes(&c) > 0 && reroutes(&c) <= 5);
    world_close(c.world);
}

/* The index of a member that relays the caller's calls to all. */
static uint32_t find_relay(cluster *c)
{
    gb_test *t = c->world->test;
    const gb_engine *e = caller_engine(c);
    start(c, (gb_call){.kind = GB_CALL_EVENT});
    const gb_outbound *call = open_call(c);
    uint32_t found = CALLER;
    for (uint32_t i = 1; i < c->count && found == CALLER; i++) {
        uint16_t slot = peer_named(e, gb_slice_from_str(c->world->nodes[i].name))->slot;
        for (uint32_t child = 0; child < call->parent_count; child++) {
            found = call->parents[child] == slot ? i : found;
        }
    }
    expect_true(found != CALLER);
    expect_true(world_run_until(c->world, is_done, c, WORLD_S));
    return found;
}

typedef enum sickness { SICK_MTU_HOLE, SICK_STARVED, SICK_SLOW_LINK } sickness;

static void check_sick_relay(gb_test *t, sickness kind, bool has_zones, gb_call call,
                             bool is_emitted)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 30}, 10, has_zones);
    world *w = c.world;
    world_set(w, CALLER, "k", "v");
    uint32_t relay = find_relay(&c);
    switch (kind) {
    case SICK_MTU_HOLE:
        w->nodes[relay].send_size_max = 1400;
        break;
    case SICK_STARVED:
        w->nodes[relay].is_frozen = true;
        break;
    case SICK_SLOW_LINK:
        w->nodes[relay].is_far = true;
        w->options.bottleneck_rate = 4000;
        break;
    }
    call.timeout_us = 4 * WORLD_S;
    if (is_emitted) {
        emit(&c, call);
    } else {
        start(&c, call);
    }
    world_run(w, 2 * WORLD_S);
    if (call.kind != GB_CALL_RECEIPT) {
        expect_one_run_each(&c, relay);
    }
    if (!is_emitted) {
        expect_uint(c.success_count, c.count - (call.kind == GB_CALL_RECEIPT ? 2 : 1));
    }
    world_close(w);
}

GB_TEST(detours, members_behind_a_half_working_relay_get_the_call)
{
    const gb_call query = {.kind = GB_CALL_QUERY, .payload = {payload, 16 * GB_KIB}};
    const gb_call event = {.kind = GB_CALL_EVENT, .payload = query.payload};
    for (int kind = SICK_MTU_HOLE; kind <= SICK_SLOW_LINK; kind++) {
        check_sick_relay(t, (sickness)kind, false, query, false);
        check_sick_relay(t, (sickness)kind, true, event, false);
        check_sick_relay(t, (sickness)kind, false, event, true);
    }
    check_sick_relay(t, SICK_STARVED, false, (gb_call){.kind = GB_CALL_RECEIPT}, false);
}

GB_TEST(detours, a_healthy_cluster_routes_each_call_once)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 30, .byte_rate = 200000}, 0, false);
    world_run(c.world, 30 * WORLD_S); /* so that links skip heartbeats */
    const gb_call large = {.kind = GB_CALL_EVENT, .payload = {payload, sizeof payload}};
    expect_success(&c, large, 10 * WORLD_S);
    c.holds_answers = true;
    start(&c, (gb_call){.kind = GB_CALL_QUERY, .timeout_us = 120 * WORLD_S});
    world_run(c.world, 39 * WORLD_S);
    expect_uint(reroutes(&c), 0);
    world_close(c.world);
}

GB_TEST(detours, slow_handlers_in_a_mesh_cause_no_second_attempt)
{
    cluster c;
    cluster_open(&c, t, (world_options){.node_count = 8}, 0, false);
    c.holds_answers = true;
    start(&c, (gb_call){.kind = GB_CALL_QUERY, .timeout_us = 60 * WORLD_S});
    world_run(c.world, 61 * WORLD_S);
    expect_true(c.is_done);
    expect_uint(reroutes(&c), 0);
    world_close(c.world);
}
