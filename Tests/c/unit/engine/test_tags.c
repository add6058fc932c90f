/* SPDX-License-Identifier: Apache-2.0 */
/* Tags: their limits, their events, and their life across generations. */
#include "world.h"

#include <goferbroke/messaging.h>

#include "engine/core/context.h"
#include "engine/driver.h"

#include <stdio.h>
#include <string.h>

#define S(text) gb_slice_from_str(text)

/* What each node read of node 1's tag "role" at its latest event about that member. */
typedef struct observed {
    char role[3][16];
    uint32_t updates[3];
    uint32_t flags[3];
} observed;

static void observe(world_node *node, const gb_event *event, void *user)
{
    observed *seen = user;
    if (event->kind != GB_EVENT_MEMBER || !gb_slice_equal(event->name, S("node-1"))) {
        return;
    }
    const gb_record *record = gb_map_get(world_participant(node->world, node->index, 1),
                                         GB_LANE_MEMBERSHIP, S(GB_GROUP_TAGS), S("role"));
    gb_slice role =
        record == NULL || gb_record_is_tombstone(record) ? S("none") : gb_record_value(record);
    (void)snprintf(seen->role[node->index], sizeof seen->role[0], "%.*s", (int)role.len,
                   (const char *)role.base);
    seen->flags[node->index] = event->flags;
    seen->updates[node->index] += event->change == GB_CHANGE_UPDATED ? 1 : 0;
}

static void expect_role(world *w, const observed *seen, const char *role)
{
    gb_test *t = w->test;
    world_flush(w, 1);
    world_run(w, 10 * WORLD_S);
    for (int i = 0; i < 3; i++) {
        expect_str(seen->role[i], role);
        if (strcmp(role, "none") != 0) {
            expect_uint(seen->flags[i] & GB_MEMBER_MAY_HAVE_TAGS, GB_MEMBER_MAY_HAVE_TAGS);
        }
    }
}

GB_TEST(tags, every_node_can_read_a_tag_when_it_is_reported)
{
    observed seen = {0};
    world *w = world_open(
        t, &(world_options){.node_count = 3, .on_event = observe, .on_event_user = &seen});
    world_start(w, 0, 0);
    world_start(w, 1, 0);
    gb_engine *e = w->nodes[1].engine;
    expect_ok(gb_engine_set_tag(e, w->now, S("role"), S("api")));
    world_flush(w, 1);
    world_run(w, WORLD_S);
    world_start(w, 2, 0);
    expect_role(w, &seen, "api");

    memset(seen.updates, 0, sizeof seen.updates);
    expect_ok(gb_engine_set_tag(e, w->now, S("role"), S("api")));
    expect_role(w, &seen, "api");
    expect_ok(gb_engine_set_tag(e, w->now, S("role"), S("")));
    expect_role(w, &seen, "");
    expect_ok(gb_engine_delete_tag(e, w->now, S("role")));
    expect_role(w, &seen, "none");
    expect_ok(gb_engine_set_tag(e, w->now, S("role"), S("")));
    expect_role(w, &seen, "");
    for (int i = 0; i < 3; i++) {
        expect_uint(seen.updates[i], 3); /* setting the same value again is no change */
    }

    expect_ok(gb_engine_set_tag(e, w->now, S("role"), S("db")));
    uint64_t generation = world_participant(w, 1, 1)->generation + 1;
    engine_want_generation(e, generation);
    expect_role(w, &seen, "db");
    expect_uint(world_participant(w, 2, 1)->generation, generation);
    world_check(w);
    world_close(w);
}

static gb_slice numbered(char key[16], int number)
{
    (void)snprintf(key, 16, "k%d", number);
    return S(key);
}

GB_TEST(tags, limits_are_enforced)
{
    world *w = world_open(t, &(world_options){.node_count = 1});
    world_start(w, 0, 0);
    gb_engine *e = w->nodes[0].engine;
    char text[GB_TAG_VALUE_SIZE_MAX + 1];
    memset(text, 'x', sizeof text);
    gb_slice longest_key = gb_slice_make(text, GB_TAG_KEY_SIZE_MAX);
    expect_err(gb_engine_set_tag(e, w->now, S(""), S("v")), GB_EINVAL);
    expect_err(gb_engine_set_tag(e, w->now, S("a=b"), S("v")), GB_EINVAL);
    expect_err(gb_engine_set_tag(e, w->now, S("k"), S("two\nlines")), GB_EINVAL);
    expect_err(gb_engine_set_tag(e, w->now, S("\xff"), S("v")), GB_EINVAL);
    expect_err(gb_engine_set_tag(e, w->now, gb_slice_make(text, longest_key.len + 1), S("")),
               GB_EKEY_SIZE);
    expect_err(gb_engine_set_tag(e, w->now, S("k"), gb_slice_make(text, sizeof text)),
               GB_EVALUE_SIZE);
    expect_ok(gb_engine_set_tag(e, w->now, longest_key, gb_slice_make(text, sizeof text - 1)));

    char key[16];
    for (int i = 1; i < GB_TAGS_MAX; i++) {
        expect_ok(gb_engine_set_tag(e, w->now, numbered(key, i), S("v")));
    }
    expect_err(gb_engine_set_tag(e, w->now, S("one more"), S("v")), GB_EKEYS);
    expect_ok(gb_engine_set_tag(e, w->now, longest_key, S("changed")));
    expect_ok(gb_engine_delete_tag(e, w->now, longest_key));
    for (int i = GB_TAGS_MAX; i < GB_TAG_KEYS_MAX; i++) {
        expect_ok(gb_engine_set_tag(e, w->now, numbered(key, i), S("v")));
        expect_ok(gb_engine_delete_tag(e, w->now, S(key)));
    }
    expect_err(gb_engine_set_tag(e, w->now, S("one more"), S("v")), GB_EKEYS);

    /* A refused change leaves out the parts of it that would have fitted. */
    const uint64_t version = gb_map_version(e->self, GB_LANE_MEMBERSHIP);
    const gb_tag beyond_keys[] = {{numbered(key, 1), S("new")}, {S("one more"), S("v")}};
    const gb_tag invalid[] = {beyond_keys[0], {S("k"), S("\xe2\x80\xa8")}};
    expect_err(gb_engine_change_tags(e, w->now, &(gb_tag_changes){beyond_keys, 2, NULL, 0}),
               GB_EKEYS);
    expect_err(gb_engine_change_tags(e, w->now, &(gb_tag_changes){invalid, 2, NULL, 0}), GB_EINVAL);
    expect_err(gb_engine_change_tags(e, w->now, &(gb_tag_changes){NULL, 0, invalid, 2}),
               GB_ENOTFOUND);
    expect_uint(gb_map_version(e->self, GB_LANE_MEMBERSHIP), version);

    expect_ok(gb_engine_set_tag(e, w->now, longest_key, S("back")));
    /* The node has all its tags, so only the deletion makes room. */
    char other[16];
    const gb_tag added = {numbered(other, GB_TAGS_MAX), S("v")};
    expect_err(gb_engine_change_tags(e, w->now, &(gb_tag_changes){&added, 1, NULL, 0}), GB_EKEYS);
    expect_ok(gb_engine_change_tags(e, w->now, &(gb_tag_changes){&added, 1, invalid, 1}));
    world_flush(w, 0);
    world_check(w);
    world_close(w);
}
