/* SPDX-License-Identifier: Apache-2.0 */
/* test_calls.c: requests, queries, user events, receipts, tags and ordered writes on real sockets.
 */
#include "kit/kit.h"

#include <goferbroke/config.h>
#include <goferbroke_bridge.h>

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#define S(text) gb_slice_from_str(text)
#define KEY "1111111111111111111111111111111111111111111111111111111111111112\n"

typedef struct pair {
    kit k;
    gb_node *a;
    gb_node *b; /* serves "echo" */
} pair;

static uint64_t start(gb_test *t, gb_node *node, gb_call call)
{
    call.size = sizeof call;
    call.timeout_us = KIT_PATIENCE_MS * UINT64_C(1000);
    call.topic = call.topic.len == 0 ? S("echo") : call.topic;
    uint64_t id = 0;
    expect_ok(gb_node_call(node, &call, &id, NULL));
    return id;
}

static gb_call request(const char *to, gb_slice payload)
{
    return (gb_call){.kind = GB_CALL_REQUEST, .to = S(to), .payload = payload};
}

static void expect_done(kit *k, gb_node *node, uint64_t id, gb_err code, gb_slice payload)
{
    gb_test *t = k->t;
    const gb_event *event = kit_event(k, node, GB_EVENT_CALL_DONE);
    expect_uint(event->call, id);
    expect_err(event->code, code);
    expect_slice(event->payload, payload);
    gb_event_release(node, event);
}

static void echo(kit *k, gb_node *node)
{
    gb_test *t = k->t;
    const gb_event *event = kit_event(k, node, GB_EVENT_CALL);
    expect_ok(gb_node_answer(node, event->call, GB_OK, event->payload));
    gb_event_release(node, event);
}

/* `options` is for both nodes. */
static void pair_open(pair *p, gb_test *t, gb_node_options options)
{
    kit_open(&p->k, t);
    options.name = "a";
    p->a = kit_node(&p->k, &options);
    expect_ok(gb_node_join(p->a));
    const gb_endpoint seed = {"127.0.0.1", gb_node_port(p->a)};
    options.name = "b";
    options.seeds = &seed;
    options.seed_count = 1;
    p->b = kit_node(&p->k, &options);
    expect_ok(gb_node_serve(p->b, S("echo"), true));
    expect_ok(gb_node_join(p->b));
    kit_wait_members(&p->k, p->a, GB_STATUS_ALIVE, 2);
    kit_wait_members(&p->k, p->b, GB_STATUS_ALIVE, 2);
}

static void pair_close(pair *p)
{
    gb_test *t = p->k.t;
    expect_ok(gb_node_close(p->a));
    expect_ok(gb_node_close(p->b));
    kit_close(&p->k);
}

static gb_slice largest_payload(void)
{
    static uint8_t bytes[GB_VALUE_SIZE_MAX];
    for (size_t i = 0; i < sizeof bytes; i += 509) {
        bytes[i] = (uint8_t)i;
    }
    return gb_slice_make(bytes, sizeof bytes);
}

/* ---- Requests -------------------------------------------------------------------------------- */

GB_TEST(calls, a_request_is_answered_or_names_its_failure)
{
    pair p;
    pair_open(&p, t, kit_options(""));
    gb_call call = request("b", S("ping"));
    call.context = S("trace");
    uint64_t id = start(t, p.a, call);
    const gb_event *event = kit_event(&p.k, p.b, GB_EVENT_CALL);
    expect_slice(event->name, S("a"));
    expect_slice(event->text, S("echo"));
    expect_slice(event->payload, S("ping"));
    expect_slice(event->context, S("trace"));
    expect_err(gb_node_answer(p.b, event->call, GB_EIO, S("")), GB_EINVAL);
    expect_ok(gb_node_answer(p.b, event->call, GB_OK, S("pong")));
    gb_event_release(p.b, event);
    expect_done(&p.k, p.a, id, GB_OK, S("pong"));

    expect_done(&p.k, p.a, start(t, p.a, request("nobody", S(""))), GB_EUNKNOWN_NODE, S(""));

    id = start(t, p.a, call);
    kit_expect_event(&p.k, p.b, GB_EVENT_CALL);
    expect_ok(gb_node_cancel(p.a, id));
    expect_done(&p.k, p.a, id, GB_ECANCELLED, S(""));
    kit_expect_event(&p.k, p.b, GB_EVENT_CALL_CANCELLED);

    expect_ok(gb_node_serve(p.b, S("echo"), false));
    expect_done(&p.k, p.a, start(t, p.a, call), GB_ENO_HANDLER, S(""));
    expect_err(gb_node_serve(p.b, S(""), true), GB_ENAME);
    pair_close(&p);
}

GB_TEST(calls, payloads_obey_the_value_size_limit)
{
    pair p;
    gb_node_options options = kit_options("");
    options.settings.value_size_max = 64;
    pair_open(&p, t, options);
    gb_slice large = gb_slice_make(largest_payload().base, 65);
    gb_call call = request("b", large);
    call.size = sizeof call;
    call.timeout_us = 1;
    call.topic = S("echo");
    uint64_t id;
    gb_err_info info;
    expect_err(gb_node_call(p.a, &call, &id, &info), GB_EVALUE_SIZE);
    expect_str(info.text, "call: the payload has 65 bytes, but the value size limit is 64");

    id = start(t, p.a, request("b", S("")));
    const gb_event *event = kit_event(&p.k, p.b, GB_EVENT_CALL);
    expect_err(gb_node_answer(p.b, event->call, GB_OK, large), GB_EVALUE_SIZE);
    gb_event_release(p.b, event);
    expect_done(&p.k, p.a, id, GB_EHANDLER, S("the answer exceeds the value size limit"));
    pair_close(&p);
}

static gb_security_status security_of(gb_test *t, gb_node *node)
{
    gb_security_status status = {.size = sizeof status};
    expect_ok(gb_node_read_security(node, &status));
    return status;
}

GB_TEST(calls, a_bulk_request_works_over_tls_and_is_no_member_link)
{
    pair p;
    const gb_security_options security = {.size = sizeof security, .cluster_keys.bytes = S(KEY)};
    gb_node_options options = kit_options("");
    options.security = &security;
    pair_open(&p, t, options);
    gb_call call = request("b", largest_payload());
    call.flags = GB_CALL_IS_BULK;
    uint64_t id = start(t, p.a, call);
    const gb_event *event = kit_event(&p.k, p.b, GB_EVENT_CALL);
    expect_uint(security_of(t, p.a).tls_links, 1);
    expect_uint(security_of(t, p.b).tls_links, 1);
    expect_ok(gb_node_answer(p.b, event->call, GB_OK, event->payload));
    gb_event_release(p.b, event);
    expect_done(&p.k, p.a, id, GB_OK, call.payload);
    pair_close(&p);
}

#define THREADS 4
#define CALLS_PER_THREAD (GB_CALLS_MAX / THREADS)

typedef struct asker {
    gb_node *node;
    pthread_t thread;
    uint64_t ids[CALLS_PER_THREAD];
    uint32_t failures;
} asker;

static gb_err try_request(gb_node *node, uint32_t number, uint64_t *id)
{
    gb_call call = request("b", gb_slice_make(&number, sizeof number));
    call.size = sizeof call;
    call.timeout_us = KIT_PATIENCE_MS * UINT64_C(1000);
    call.topic = S("echo");
    return gb_node_call(node, &call, id, NULL);
}

static void *ask_many(void *user)
{
    asker *self = user;
    for (uint32_t i = 0; i < CALLS_PER_THREAD; i++) {
        self->failures += try_request(self->node, i, &self->ids[i]) == GB_OK ? 0 : 1;
    }
    return NULL;
}

GB_TEST(calls, many_threads_get_their_own_answers_up_to_the_limit)
{
    pair p;
    pair_open(&p, t, kit_options(""));
    asker askers[THREADS] = {0};
    for (int i = 0; i < THREADS; i++) {
        askers[i].node = p.a;
        expect_int(pthread_create(&askers[i].thread, NULL, ask_many, &askers[i]), 0);
    }
    for (int i = 0; i < THREADS; i++) {
        expect_int(pthread_join(askers[i].thread, NULL), 0);
        expect_uint(askers[i].failures, 0);
    }
    /* The engine refuses it instead of the node if the calls have become overdue meanwhile. */
    uint64_t id;
    gb_err err = try_request(p.a, 0, &id);
    if (err == GB_OK) {
        expect_done(&p.k, p.a, id, GB_EOVERLOADED, S(""));
    } else {
        expect_err(err, GB_EOVERLOADED);
    }
    for (int i = 0; i < GB_CALLS_MAX; i++) {
        echo(&p.k, p.b);
    }
    for (int i = 0; i < GB_CALLS_MAX; i++) {
        const gb_event *event = kit_event(&p.k, p.a, GB_EVENT_CALL_DONE);
        uint32_t number;
        expect_ok(event->code);
        expect_uint(event->payload.len, sizeof number);
        memcpy(&number, event->payload.base, sizeof number);
        int matches = 0;
        for (int at = 0; at < THREADS; at++) {
            uint64_t *asked = &askers[at].ids[number % CALLS_PER_THREAD];
            matches += *asked == event->call ? 1 : 0;
            *asked = *asked == event->call ? 0 : *asked;
        }
        expect_int(matches, 1);
        gb_event_release(p.a, event);
    }
    expect_ok(try_request(p.a, 0, &id));
    pair_close(&p);
}

GB_TEST(calls, open_calls_end_when_the_node_leaves)
{
    pair p;
    pair_open(&p, t, kit_options(""));
    uint64_t id = start(t, p.a, request("b", S("never answered")));
    kit_expect_event(&p.k, p.b, GB_EVENT_CALL);
    expect_ok(gb_node_leave(p.a));
    expect_done(&p.k, p.a, id, GB_ECLOSED, S(""));
    expect_err(try_request(p.a, 0, &id), GB_ECLOSED);
    expect_err(gb_node_set_tag(p.a, S("k"), S("v")), GB_ECLOSED);
    /* Closing frees the calls that are still open. */
    (void)start(t, p.b, request("b", S("never answered")));
    pair_close(&p);
}

GB_TEST(calls, a_host_that_takes_no_events_answers_overloaded)
{
    pair p;
    gb_node_options options = kit_options("");
    options.event_count_max = 2;
    pair_open(&p, t, options);
    uint64_t first = start(t, p.a, request("b", S("1")));
    uint64_t second = start(t, p.a, request("b", S("2")));
    expect_done(&p.k, p.a, start(t, p.a, request("b", S("3"))), GB_EOVERLOADED, S(""));
    echo(&p.k, p.b);
    echo(&p.k, p.b);
    expect_done(&p.k, p.a, first, GB_OK, S("1"));
    expect_done(&p.k, p.a, second, GB_OK, S("2"));
    pair_close(&p);
}

/* ---- Tags, queries and user events ----------------------------------------------------------- */

/* NULL: the member has no such tag. */
static bool has_tag(gb_node *node, const char *owner, const char *key, const char *value)
{
    gb_record *record = NULL;
    if (gb_node_get(node, S(owner), GB_LANE_MEMBERSHIP, S(GB_GROUP_TAGS), S(key), &record, NULL) !=
        GB_OK) {
        return value == NULL;
    }
    gb_delta delta;
    gb_record_view(record, &delta);
    bool is_equal = value != NULL && gb_slice_equal(delta.value, S(value));
    gb_node_record_release(node, record);
    return is_equal;
}

/* Looks only when an update of "b" is reported, as an application would. */
static void wait_for_role(kit *k, gb_node *node, const char *value)
{
    for (bool is_seen = false; !is_seen;) {
        const gb_event *event = kit_event(k, node, GB_EVENT_MEMBER);
        is_seen = event->change == GB_CHANGE_UPDATED && gb_slice_equal(event->name, S("b")) &&
                  has_tag(node, "b", "role", value);
        gb_event_release(node, event);
    }
}

GB_TEST(calls, a_query_asks_only_members_with_the_tag)
{
    pair p;
    pair_open(&p, t, kit_options(""));
    expect_ok(gb_node_set_tag(p.b, S("role"), S("api")));
    expect_true(has_tag(p.b, "b", "role", "api"));
    wait_for_role(&p.k, p.b, "api");
    wait_for_role(&p.k, p.a, "api");

    const gb_tag tag = {S("role"), S("api")};
    const gb_call query = {
        .kind = GB_CALL_QUERY, .payload = S("load?"), .filter = {.tag_count = 1, .tags = &tag}};
    uint64_t id = start(t, p.a, query);
    echo(&p.k, p.b);
    const gb_event *event = kit_event(&p.k, p.a, GB_EVENT_ANSWER);
    expect_uint(event->call, id);
    expect_slice(event->name, S("b"));
    expect_slice(event->payload, S("load?"));
    gb_event_release(p.a, event);
    expect_done(&p.k, p.a, id, GB_OK, S("")); /* "a" has no handler, so it was not asked */

    expect_ok(gb_node_delete_tag(p.b, S("role")));
    expect_err(gb_node_delete_tag(p.b, S("role")), GB_ENOTFOUND);
    wait_for_role(&p.k, p.a, NULL);
    expect_done(&p.k, p.a, start(t, p.a, query), GB_OK, S(""));
    pair_close(&p);
}

GB_TEST(calls, a_user_event_reaches_the_named_members)
{
    pair p;
    pair_open(&p, t, kit_options(""));
    const gb_slice names[] = {S("a"), S("b")};
    uint64_t id = start(t, p.a,
                        (gb_call){.kind = GB_CALL_EVENT,
                                  .topic = S("deploy"),
                                  .payload = S("v2"),
                                  .filter = {.name_count = 2, .names = names}});
    gb_node *nodes[] = {p.a, p.b};
    for (int i = 0; i < 2; i++) {
        const gb_event *event = kit_event(&p.k, nodes[i], GB_EVENT_USER);
        expect_slice(event->name, S("a"));
        expect_slice(event->text, S("deploy"));
        expect_slice(event->payload, S("v2"));
        gb_event_release(nodes[i], event);
    }
    expect_done(&p.k, p.a, id, GB_OK, S(""));
    pair_close(&p);
}

static gb_err try_emit(gb_node *node, uint32_t number)
{
    const gb_call call = {.size = sizeof call,
                          .kind = GB_CALL_EVENT,
                          .topic = S("chat"),
                          .payload = gb_slice_make(&number, sizeof number)};
    return gb_node_emit(node, &call, NULL);
}

typedef struct flood {
    gb_node *node;
    uint32_t accepted;
    gb_err err;
    atomic_bool is_done;
} flood;

/* It runs on the loop's thread, which takes no command meanwhile. */
static void emit_until_refused(void *user)
{
    flood *f = user;
    while (f->accepted < 100000 && (f->err = try_emit(f->node, f->accepted)) == GB_OK) {
        f->accepted++;
    }
    atomic_store(&f->is_done, true);
}

static bool is_flood_done(void *user)
{
    return atomic_load(&((flood *)user)->is_done);
}

GB_TEST(calls, each_emitted_event_is_refused_or_arrives_before_the_leave)
{
    pair p;
    gb_node_options options = kit_options("");
    options.settings.leave_timeout_us = KIT_PATIENCE_MS * UINT64_C(1000);
    pair_open(&p, t, options);
    flood f = {.node = p.a};
    expect_ok(gb_bridge_post_job(p.a, emit_until_refused, &f));
    kit_wait(&p.k, "the flood", is_flood_done, &f);
    expect_err(f.err, GB_EOVERLOADED);
    expect_uint(f.accepted, 16384);
    expect_ok(gb_node_leave(p.a));
    gb_node *nodes[] = {p.a, p.b};
    for (int i = 0; i < 2; i++) {
        for (uint32_t number = 0; number < f.accepted; number++) {
            const gb_event *event = kit_event(&p.k, nodes[i], GB_EVENT_USER);
            expect_slice(event->payload, gb_slice_make(&number, sizeof number));
            gb_event_release(nodes[i], event);
        }
    }
    kit_expect_event(&p.k, p.a, GB_EVENT_LEFT);
    expect_err(try_emit(p.a, 0), GB_ECLOSED);
    pair_close(&p);
}

static bool is_request_to_self_accepted(void *user)
{
    const gb_call call = {.size = sizeof call,
                          .kind = GB_CALL_REQUEST,
                          .timeout_us = KIT_PATIENCE_MS * UINT64_C(1000),
                          .topic = S("none"),
                          .to = S("a")};
    uint64_t id;
    return gb_node_call(user, &call, &id, NULL) == GB_OK;
}

GB_TEST(calls, overdue_calls_leave_their_places_to_calls_for_other_members)
{
    pair p;
    pair_open(&p, t, kit_options(""));
    for (int round = 0; round < 2; round++) {
        uint64_t id;
        for (uint32_t i = 0; i < GB_CALLS_MAX; i++) {
            expect_ok(try_request(p.a, i, &id));
        }
        kit_wait(&p.k, "a free place", is_request_to_self_accepted, p.a);
        expect_done(&p.k, p.a, id + 1, GB_ENO_HANDLER, S(""));
        for (int i = 0; i < GB_CALLS_MAX; i++) {
            echo(&p.k, p.b);
        }
        for (int i = 0; i < GB_CALLS_MAX; i++) {
            kit_expect_event(&p.k, p.a, GB_EVENT_CALL_DONE);
        }
    }
    pair_close(&p);
}

/* ---- Receipts and ordered writes ------------------------------------------------------------- */

static gb_call receipt(const char *key)
{
    return (gb_call){.kind = GB_CALL_RECEIPT, .group = S("test"), .key = S(key)};
}

static void set_many(gb_test *t, gb_node *node, int count, const char *value)
{
    for (int i = 0; i < count; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%d", i);
        expect_ok(kit_set(node, key, value));
    }
}

GB_TEST(calls, a_receipt_covers_the_write_just_before_it)
{
    pair p;
    pair_open(&p, t, kit_options(""));
    expect_done(&p.k, p.a, start(t, p.a, receipt("k")), GB_ENOTFOUND, S(""));
    for (int round = 0; round < 50; round++) {
        char value[16];
        (void)snprintf(value, sizeof value, "%d", round);
        set_many(t, p.a, round % 25 == 0 ? 10000 : 0, value); /* more than one turn applies */
        expect_ok(kit_set(p.a, "k", value));
        expect_done(&p.k, p.a, start(t, p.a, receipt("k")), GB_OK, S(""));
        expect_true(kit_has(p.b, "a", "k", value));
    }
    pair_close(&p);
}

GB_TEST(calls, a_synced_joiner_holds_what_its_peer_held)
{
    kit k;
    kit_open(&k, t);
    gb_node *a = kit_join(&k, "a", 0);
    expect_ok(gb_node_set_tag(a, S("role"), S("db")));
    set_many(t, a, 10000, "v");
    expect_done(&k, a, start(t, a, receipt("9999")), GB_OK, S(""));
    gb_node *b = kit_join(&k, "b", gb_node_port(a));
    expect_done(&k, b, start(t, b, (gb_call){.kind = GB_CALL_SYNC}), GB_OK, S(""));
    expect_true(kit_has(b, "a", "9999", "v"));
    expect_true(has_tag(b, "a", "role", "db"));
    expect_ok(gb_node_close(a));
    expect_ok(gb_node_close(b));
    kit_close(&k);
}

/* Returns whether "pointer" got its version before "data". */
static bool pointer_overtakes(gb_test *t, bool is_ordered)
{
    pair p;
    gb_node_options options = kit_options("");
    options.settings.gossip_mode = GB_GOSSIP_PAPER; /* with these two, no change is admitted */
    options.settings.flow_under_count = UINT32_MAX;
    pair_open(&p, t, options);
    expect_ok(kit_set(p.a, "pointer", "old"));
    /* A receipt starts, and this one ends, only when the writes before it are in the engine. */
    expect_done(&p.k, p.a, start(t, p.a, receipt("absent")), GB_ENOTFOUND, S(""));
    expect_ok(kit_set(p.a, "data", "new"));
    expect_ok(is_ordered
                  ? gb_node_set_ordered(p.a, S("test"), S("pointer"), GB_VALUE_STRING, S("new"), 0)
                  : kit_set(p.a, "pointer", "new"));
    expect_done(&p.k, p.a, start(t, p.a, receipt("absent")), GB_ENOTFOUND, S(""));
    expect_ok(gb_node_configure(p.a, &(gb_engine_settings){.is_flow_disabled = true}));
    const char *keys[] = {"pointer", "data"};
    gb_delta deltas[2];
    for (int i = 0; i < 2; i++) {
        gb_record *record = NULL;
        kit_wait_value(&p.k, p.b, "a", keys[i], "new");
        expect_ok(gb_node_get(p.b, S("a"), GB_LANE_USER, S("test"), S(keys[i]), &record, NULL));
        gb_record_view(record, &deltas[i]);
        gb_node_record_release(p.b, record);
    }
    pair_close(&p);
    return deltas[0].version < deltas[1].version;
}

GB_TEST(calls, under_pacing_only_a_plain_pointer_overtakes_its_data)
{
    expect_true(pointer_overtakes(t, false));
    expect_false(pointer_overtakes(t, true));
}

GB_TEST(calls, a_handler_writes_and_answers_while_its_node_drains)
{
    pair p;
    gb_node_options options = kit_options("");
    options.settings.leave_timeout_us = KIT_PATIENCE_MS * UINT64_C(1000);
    pair_open(&p, t, options);
    uint64_t running = start(t, p.a, request("b", S("work")));
    const gb_event *event = kit_event(&p.k, p.b, GB_EVENT_CALL);
    expect_ok(gb_node_leave(p.b));
    expect_ok(gb_node_serve(p.b, S("echo"), true)); /* waits for the loop */
    expect_done(&p.k, p.a, start(t, p.a, request("b", S("more"))), GB_ENO_HANDLER, S(""));
    expect_ok(kit_set(p.b, "result", "written"));
    expect_ok(gb_node_answer(p.b, event->call, GB_OK, S("done")));
    gb_event_release(p.b, event);
    expect_done(&p.k, p.a, running, GB_OK, S("done"));
    kit_expect_event(&p.k, p.b, GB_EVENT_LEFT);
    kit_wait_value(&p.k, p.a, "b", "result", "written");
    pair_close(&p);
}

GB_TEST(calls, a_stop_refuses_the_calls_that_the_host_has_not_taken)
{
    pair p;
    gb_node_options options = kit_options("");
    options.settings.leave_timeout_us = KIT_PATIENCE_MS * UINT64_C(10000);
    pair_open(&p, t, options);
    uint64_t taken = start(t, p.a, request("b", S("taken")));
    kit_expect_event(&p.k, p.b, GB_EVENT_CALL);
    uint64_t queued = start(t, p.a, request("b", S("queued")));
    gb_call behind = request("b", S(""));
    behind.topic = S("unserved");
    expect_done(&p.k, p.a, start(t, p.a, behind), GB_ENO_HANDLER, S(""));
    expect_ok(gb_node_stop(p.b, NULL));
    p.b = NULL;
    expect_done(&p.k, p.a, queued, GB_ENO_HANDLER, S(""));
    expect_done(&p.k, p.a, taken, GB_EDIED, S(""));
    pair_close(&p);
}
