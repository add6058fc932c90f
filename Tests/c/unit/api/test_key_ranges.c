/* SPDX-License-Identifier: Apache-2.0 */
/* test_key_ranges.c: prefixes and pages of own and shared values on a real node. */
#include "kit/shared_kit.h"

#include "node/commands.h"

typedef struct names {
    char text[256];
    size_t left;
} names;

static bool add_name(void *user, gb_slice group, gb_slice key)
{
    names *found = user;
    size_t size = strlen(found->text);
    (void)snprintf(found->text + size, sizeof found->text - size, "%.*s:%.*s ", (int)group.len,
                   (const char *)group.base, (int)key.len, (const char *)key.base);
    return --found->left > 0;
}

static bool count_record(void *count, const gb_record *record)
{
    (void)record;
    return ++*(size_t *)count > 0;
}

static bool count_shared(void *count, const gb_shared_value *value)
{
    (void)value;
    return ++*(size_t *)count > 0;
}

static gb_node *join_with_keys(kit *k, bool is_shared)
{
    gb_test *t = k->t;
    gb_node *node = kit_join(k, "a", 0);
    kit_expect_event(k, node, GB_EVENT_JOINED);
    for (int i = 0; i < 600; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%03d", i / 2);
        expect_ok((is_shared ? gb_node_set_shared_bool : gb_node_set_bool)(node, i % 2 ? "g" : "h",
                                                                           key, true, 0));
    }
    return node;
}

static gb_bridge_page page_after(const char *key, names *found)
{
    return (gb_bridge_page){
        .after_group = S("g"), .after_key = S(key), .visit = add_name, .user = found};
}

GB_TEST(key_ranges, shared_prefixes_and_pages_omit_deleted_values)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = join_with_keys(&k, true);
    expect_ok(gb_node_delete_shared(node, S("g"), S("298"), NULL));
    const char too_long[GB_GROUP_SIZE_MAX] = "g";
    const gb_slice groups[] = {S("g"), S(""), gb_slice_make(too_long, sizeof too_long)};
    const size_t expected[] = {9, 19, 0};
    for (size_t i = 0; i < 3; i++) {
        size_t count = 0;
        (void)gb_node_list_shared_prefix(node, groups[i], S("29"), count_shared, &count);
        expect_uint(count, expected[i]);
    }
    names found = {.left = 3};
    bool is_synced;
    expect_ok(gb_bridge_read_shared_page(node, page_after("296", &found), &is_synced));
    expect_str(found.text, "g:297 g:299 h:000 ");
    expect_ok(gb_node_close(node));
    kit_close(&k);
}

static bool is_applied(void *node)
{
    return atomic_load(&((gb_node *)node)->pending.count) == 0;
}

/* It runs on the loop, so its changes are still waiting when it reads. */
static gb_err change_and_read(gb_node *node, void *found, gb_time_us now)
{
    (void)now;
    (void)gb_node_set_bool(node, "g", "3", true, 0);
    (void)gb_node_set_bool(node, "g", "297x", true, 0);
    (void)gb_node_set_bool(node, "g", "297", false, 0);
    (void)gb_node_set_bool(node, "g", "0", true, 0);
    (void)gb_node_delete(node, GB_LANE_USER, S("g"), S("298"));
    return is_applied(node)
               ? GB_EINVAL
               : gb_bridge_read_page(node, S("a"), GB_LANE_USER, page_after("296", found));
}

GB_TEST(key_ranges, own_pages_merge_the_changes_that_wait_for_the_loop)
{
    kit k;
    kit_open(&k, t);
    gb_node *node = join_with_keys(&k, false);
    kit_wait(&k, "the keys are applied", is_applied, node);
    names found = {.left = 5};
    expect_ok(gb_command_run(node, change_and_read, &found));
    expect_str(found.text, "g:297 g:297x g:299 g:3 h:000 ");
    size_t count = 0;
    expect_ok(gb_node_list_prefix(node, S("a"), GB_LANE_USER, S("g"), S("29"), count_record, &count,
                                  NULL));
    expect_uint(count, 10);
    expect_err(gb_bridge_read_page(node, S("b"), GB_LANE_USER, page_after("", &found)),
               GB_EUNKNOWN_NODE);
    expect_ok(gb_node_close(node));
    kit_close(&k);
}
