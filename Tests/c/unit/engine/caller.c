/* SPDX-License-Identifier: Apache-2.0 */
#include "caller.h"

#include "watcher.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void copy_text(char to[64], gb_slice from)
{
    (void)snprintf(to, 64, "%.*s", (int)(from.len < 63 ? from.len : 63), (const char *)from.base);
}

static void on_call(caller *c, world_node *node, const gb_event *event)
{
    c->runs[node->index]++;
    copy_text(c->context, event->context);
    if (event->kind == GB_EVENT_USER) {
        return;
    }
    if (c->is_slow[node->index]) {
        c->held[node->index] = event->call;
        return;
    }
    bool fails = gb_slice_equal(event->payload, gb_slice_from_str("fail"));
    (void)gb_engine_answer(node->engine, node->world->now, event->call, fails ? GB_EHANDLER : GB_OK,
                           event->payload);
}

static void on_event(world_node *node, const gb_event *event, void *user)
{
    caller *c = user;
    gb_test *t = node->world->test;
    if (event->kind == GB_EVENT_CALL || event->kind == GB_EVENT_USER) {
        on_call(c, node, event);
    } else if (event->kind == GB_EVENT_CALL_CANCELLED) {
        c->cancels[node->index]++;
    } else if (event->kind == GB_EVENT_ANSWER && event->call == c->id) {
        char name[64];
        copy_text(name, event->name);
        unsigned long index = strtoul(name + strlen("node-"), NULL, 10) % WORLD_NODES_MAX;
        expect_false(c->is_done);
        expect_err(c->codes[index], GB_EAGAIN);
        c->codes[index] = (gb_err)event->code;
        c->answer_count++;
    } else if (event->kind == GB_EVENT_CALL_DONE && event->call == c->id) {
        expect_false(c->is_done);
        c->is_done = true;
        c->code = (gb_err)event->code;
        c->answer_size = event->payload.len;
        copy_text(c->answer, event->payload);
    } else {
        watcher_on_event(node, event, NULL);
    }
}

void caller_open(caller *c, gb_test *t, world_options options, uint32_t first_old,
                 uint32_t old_step)
{
    options.has_detector = true;
    options.on_event = on_event;
    options.on_event_user = c;
    *c = (caller){.world = world_open(t, &options)};
    world *w = c->world;
    for (uint32_t i = 0; i < options.node_count; i++) {
        w->nodes[i].is_old = old_step != 0 && i >= first_old && (i - first_old) % old_step == 0;
        if (options.has_traversal) {
            w->nodes[i].lan = i;
            w->nodes[i].has_random_ports = true;
            (void)snprintf(w->nodes[i].host, sizeof w->nodes[i].host, "10.0.0.%u", (unsigned)i);
        }
        world_start(w, i, 0);
        expect_ok(gb_engine_serve(w->nodes[i].engine, gb_slice_from_str("echo"), true));
    }
    world_run(w, 8 * WORLD_S);
    expect_true(world_run_until(w, world_is_converged, NULL, 30 * WORLD_S));
}

void caller_start(caller *c, uint32_t from, gb_call call)
{
    gb_test *t = c->world->test;
    c->id++;
    c->is_done = false;
    c->answer_count = 0;
    for (uint32_t i = 0; i < WORLD_NODES_MAX; i++) {
        c->codes[i] = GB_EAGAIN;
        c->runs[i] = 0;
        c->cancels[i] = 0;
    }
    call.size = sizeof call;
    call.topic = call.topic.len == 0 ? gb_slice_from_str("echo") : call.topic;
    call.timeout_us = call.timeout_us == 0 ? 10 * WORLD_S : call.timeout_us;
    expect_ok(gb_engine_call(c->world->nodes[from].engine, c->world->now, c->id, &call));
    world_flush(c->world, from);
}

static bool is_done(world *w, void *user)
{
    (void)w;
    return ((const caller *)user)->is_done;
}

gb_err caller_wait(caller *c)
{
    gb_test *t = c->world->test;
    expect_true(world_run_until(c->world, is_done, c, 300 * WORLD_S));
    return c->code;
}

gb_err caller_call(caller *c, uint32_t from, gb_call call)
{
    caller_start(c, from, call);
    return caller_wait(c);
}

void caller_release(caller *c, uint32_t index)
{
    gb_test *t = c->world->test;
    expect_ok(gb_engine_answer(c->world->nodes[index].engine, c->world->now, c->held[index], GB_OK,
                               gb_slice_from_str("late")));
    world_flush(c->world, index);
}

gb_call caller_request(const caller *c, uint32_t to, const char *payload)
{
    return (gb_call){.kind = GB_CALL_REQUEST,
                     .to = gb_slice_from_str(c->world->nodes[to].name),
                     .payload = gb_slice_from_str(payload)};
}

uint64_t caller_frames(const caller *c)
{
    uint64_t frames = 0;
    for (uint32_t i = 0; i < c->world->options.node_count; i++) {
        gb_call_stats stats = {.size = sizeof stats};
        if (c->world->nodes[i].engine != NULL) {
            (void)gb_engine_read_calls(c->world->nodes[i].engine, &stats);
        }
        frames += stats.frames_sent;
    }
    return frames;
}
