/* SPDX-License-Identifier: Apache-2.0 */
/* The service catalog: instances, checks, drains, tags and restarts. */
#include "watcher.h"
#include "world.h"

#include "engine/catalog/instance_form.h"
#include "engine/catalog/lost.h"
#include "engine/core/context.h"

#include <stdio.h>
#include <time.h>

#define TEXT(string) gb_slice_from_str(string)
#define SHOW(slice) (int)(slice).len, (const char *)(slice).base
#define CHANGE(w, index, ...) change(w, index, (gb_service_change){__VA_ARGS__})
#define ANNOUNCE(w, index, ...) announce_at(w, index, (gb_instance){__VA_ARGS__})

static char listing[4096];
static gb_err_info info;

static gb_err change(world *w, uint32_t index, gb_service_change wanted)
{
    gb_err err = gb_catalog_change(w->nodes[index].engine, w->now, &wanted, &info);
    world_flush(w, index);
    return err;
}

static gb_err announce_at(world *w, uint32_t index, gb_instance instance)
{
    instance.size = sizeof instance;
    instance.service = instance.service.len > 0 ? instance.service : TEXT("web");
    return CHANGE(w, index, .kind = GB_SERVICE_ANNOUNCE, .instance = &instance);
}

static gb_err report(world *w, const char *id, uint8_t health, const char *output)
{
    return CHANGE(w, 1, .kind = GB_SERVICE_REPORT, .name = TEXT(id), .health = health,
                  .output = TEXT(output));
}

static gb_err drain(world *w, uint8_t kind, const char *name)
{
    return CHANGE(w, 1, .kind = kind, .scope = GB_DRAIN_NAMED, .name = TEXT(name));
}

static gb_err set_tag(world *w, uint32_t index, const char *key, const char *value)
{
    gb_err err = gb_engine_set_tag(w->nodes[index].engine, w->now, TEXT(key), TEXT(value));
    world_flush(w, index);
    return err;
}

static bool describe(void *user, const gb_instance *in)
{
    (void)user;
    size_t at = strlen(listing);
    (void)snprintf(listing + at, sizeof listing - at, "%s%.*s=%.*s:%u %s", at > 0 ? ", " : "",
                   SHOW(in->id), SHOW(in->host), (unsigned)in->port, gb_health_name(in->health));
    return true;
}

static const char *listed_at(world *w, uint32_t index)
{
    gb_test *t = w->test;
    listing[0] = '\0';
    expect_ok(gb_catalog_list(w->nodes[index].engine, TEXT("WEB"), describe, NULL));
    return listing;
}

/* What node 0 lists after the time of a push. */
static const char *listed(world *w)
{
    world_run(w, 20 * WORLD_MS);
    world_check(w);
    return listed_at(w, 0);
}

static const char *tag_of(world *w, const char *key)
{
    const gb_record *tag =
        gb_map_get(w->nodes[1].engine->self, GB_LANE_MEMBERSHIP, TEXT(GB_GROUP_TAGS), TEXT(key));
    gb_slice value = tag != NULL ? gb_record_value(tag) : TEXT("");
    (void)snprintf(listing, sizeof listing, "%.*s", SHOW(value));
    return listing;
}

static world *start_world(gb_test *t, world_options options)
{
    options.node_count = 3;
    world *w = world_open(t, &options);
    for (uint32_t i = 0; i < 3; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 2 * WORLD_S);
    return w;
}

static void stop(world *w, uint32_t grace_ms)
{
    gb_test *t = w->test;
    if (grace_ms > 0) {
        expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_RESTART, .grace_ms = grace_ms));
    }
    gb_engine_leave(w->nodes[1].engine, w->now);
    world_flush(w, 1);
    world_run(w, 100 * WORLD_MS);
    world_kill(w, 1);
}

GB_TEST(catalog, instances_reach_all_members_and_one_stands_for_them_in_the_tag)
{
    world *w = start_world(t, (world_options){0});
    expect_null(w->nodes[0].engine->catalog.marks);
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("b"), .port = 2));
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("c"), .port = 3, .address = TEXT("db.lan")));
    expect_str(listed(w), "a=h1:1 healthy, b=h1:2 healthy, c=db.lan:3 healthy");
    expect_str(tag_of(w, "service.web"), "1");
    expect_ok(report(w, "a", GB_HEALTH_FAILING, " no\n\tdisk \xff"));
    expect_str(tag_of(w, "service.web"), "2");
    expect_ok(ANNOUNCE(w, 1, .service = TEXT("Api"), .id = TEXT("b"), .port = 2));
    expect_str(tag_of(w, "offline.web"), "1 failing no disk");
    expect_str(tag_of(w, "service.api"), "2");
    expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("a")));
    expect_str(tag_of(w, "offline.web"), "");
    expect_str(listed(w), "c=db.lan:3 healthy");
    stop(w, 0);
    expect_str(listed(w), "");
    world_close(w);
}

GB_TEST(catalog, a_ttl_causes_gossip_only_when_the_state_changes)
{
    world *w = start_world(t, (world_options){0});
    expect_ok(ANNOUNCE(w, 1, .port = 1, .ttl_ms = 1000));
    uint64_t hash = gb_map_hash(w->nodes[1].engine->map);
    for (int i = 0; i < 5; i++) {
        world_run(w, 900 * WORLD_MS);
        expect_ok(report(w, "Web", GB_HEALTH_HEALTHY, i % 2 == 0 ? "a" : "b"));
    }
    expect_uint(gb_map_hash(w->nodes[1].engine->map), hash);
    world_run(w, WORLD_S);
    expect_str(listed(w), "web=h1:1 failing");
    expect_ok(ANNOUNCE(w, 1, .port = 1, .ttl_ms = 1000));
    expect_str(listed(w), "web=h1:1 failing");
    expect_ok(report(w, "web", GB_HEALTH_WARNING, ""));
    expect_str(listed(w), "web=h1:1 warning");
    expect_str(tag_of(w, "service.web"), "1");
    world_close(w);
}

GB_TEST(catalog, a_check_fails_only_after_its_grace_and_starts_again_at_a_new_port)
{
    world *w = start_world(t, (world_options){0});
    const gb_instance_check check = {
        .id = TEXT("c"), .health = GB_HEALTH_STARTING, .ttl_ms = 100, .grace_ms = 2000};
    expect_ok(ANNOUNCE(w, 1, .port = 1, .checks = &check, .check_count = 1));
    expect_ok(report(w, "web", GB_HEALTH_FAILING, ""));
    world_run(w, WORLD_S);
    expect_str(listed(w), "web=h1:1 starting");
    world_run(w, WORLD_S);
    expect_str(listed(w), "web=h1:1 failing");
    expect_ok(report(w, "web", GB_HEALTH_HEALTHY, ""));
    expect_ok(ANNOUNCE(w, 1, .port = 2, .checks = &check, .check_count = 1));
    expect_str(listed(w), "web=h1:2 starting");
    world_close(w);
}

GB_TEST(catalog, a_drain_covers_later_instances_and_tags_until_it_is_ended)
{
    world *w = start_world(t, (world_options){0});
    expect_err(drain(w, GB_SERVICE_DRAIN, "web"), GB_ENOTFOUND);
    expect_ok(drain(w, GB_SERVICE_DRAIN, ""));
    expect_ok(set_tag(w, 1, "service.Web", "9"));
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    expect_str(listed(w), "a=h1:1 draining, web=h1:9 draining");
    expect_ok(drain(w, GB_SERVICE_RESUME, "a"));
    expect_ok(set_tag(w, 1, "service.web", "8"));
    expect_str(listed(w), "a=h1:1 healthy, web=h1:8 draining");
    expect_ok(drain(w, GB_SERVICE_DRAIN, "WEB"));
    expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("a")));
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    expect_str(listed(w), "a=h1:1 draining, web=h1:8 draining");
    expect_ok(drain(w, GB_SERVICE_RESUME, ""));
    expect_str(listed(w), "a=h1:1 healthy, web=h1:8 healthy");
    world_close(w);
}

GB_TEST(catalog, a_new_drain_of_a_service_covers_an_absent_instance_that_was_resumed)
{
    world *w = start_world(t, (world_options){0});
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    expect_ok(drain(w, GB_SERVICE_DRAIN, "web"));
    expect_ok(drain(w, GB_SERVICE_RESUME, "a"));
    expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("a")));
    expect_ok(drain(w, GB_SERVICE_DRAIN, "web"));
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    expect_str(listed(w), "a=h1:1 draining");
    world_close(w);
}

GB_TEST(catalog, a_resumed_tag_stays_offered_when_another_service_is_drained)
{
    world *w = start_world(t, (world_options){0});
    expect_ok(set_tag(w, 1, "service.web", "9"));
    expect_ok(drain(w, GB_SERVICE_DRAIN, ""));
    expect_ok(
        CHANGE(w, 1, .kind = GB_SERVICE_RESUME, .scope = GB_DRAIN_INSTANCE, .name = TEXT("web")));
    expect_ok(
        CHANGE(w, 1, .kind = GB_SERVICE_DRAIN, .scope = GB_DRAIN_SERVICE, .name = TEXT("db")));
    expect_str(listed(w), "web=h1:9 healthy");
    world_close(w);
}

static void expect_both(world_node *node, const gb_event *event, void *user)
{
    gb_test *t = node->world->test;
    if (*(bool *)user && node->index == 0 && event->kind == GB_EVENT_SERVICE) {
        expect_str(listed_at(node->world, 0), "a=db:1 healthy, web=h1:2 healthy");
    }
}

GB_TEST(catalog, an_announced_restart_withdraws_nothing_within_its_grace)
{
    bool is_strict = false;
    world *w =
        start_world(t, (world_options){.on_event = expect_both, .on_event_user = &is_strict});
    for (uint64_t round = 0; round < 4; round++) {
        expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1, .address = TEXT("db")));
        expect_ok(ANNOUNCE(w, 1, .port = 2));
        world_run(w, 15 * WORLD_S);
        is_strict = true;
        stop(w, 10000);
        world_run(w, round / 2 * 4 * WORLD_S);
        world_start(w, 1, 0);
        world_run(w, round % 2 * 4 * WORLD_S);
    }
    is_strict = false;
    expect_ok(ANNOUNCE(w, 1, .port = 2));
    expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("web")));
    expect_str(listed(w), "a=db:1 healthy");
    world_run(w, 2 * WORLD_S);
    expect_str(listed(w), "");
    world_close(w);
}

GB_TEST(catalog, the_grace_ends_at_the_same_time_for_a_member_that_joins_meanwhile)
{
    world *w = start_world(t, (world_options){0});
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    world_kill(w, 2);
    stop(w, 10000);
    world_run(w, 5 * WORLD_S);
    world_start(w, 2, 0);
    world_run(w, 4 * WORLD_S);
    expect_str(listed_at(w, 2), "a=h1:1 healthy");
    world_run(w, WORLD_S);
    expect_str(listed_at(w, 2), "");
    expect_str(listed(w), "");
    world_close(w);
}

GB_TEST(catalog, a_dead_member_s_instances_are_dead_and_its_next_process_has_none)
{
    world *w = start_world(t, (world_options){.has_detector = true});
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    expect_str(listed(w), "a=h1:1 healthy");
    world_kill(w, 1);
    const gb_action dead = {
        .kind = GB_ACT_DEAD, .name = TEXT("node-1"), .generation = w->nodes[1].generation};
    gb_engine_act(w->nodes[0].engine, w->now, &dead);
    world_flush(w, 0);
    expect_str(listed(w), "a=h1:1 dead");
    world_start(w, 1, 0);
    expect_str(listed(w), "");
    expect_str(listed_at(w, 2), "");
    world_close(w);
}

static unsigned picks_of(world *w, const char *wanted)
{
    gb_test *t = w->test;
    world_run(w, 20 * WORLD_MS);
    unsigned count = 0;
    for (uint64_t random = 0; random < 100; random++) {
        listing[0] = '\0';
        expect_ok(gb_catalog_pick(w->nodes[0].engine, TEXT("web"), random, describe, NULL));
        count += strcmp(listing, wanted) == 0;
    }
    return count;
}

GB_TEST(catalog, a_pick_follows_zones_and_weights_and_avoids_another_host_s_loopback)
{
    world *w = start_world(t, (world_options){0});
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1, .address = TEXT("127.0.0.1")));
    expect_str(listed(w), "a=127.0.0.1:1 unreachable");
    expect_str(listed_at(w, 1), "a=127.0.0.1:1 healthy");
    expect_err(gb_catalog_pick(w->nodes[0].engine, TEXT("web"), 0, describe, NULL), GB_ENOTFOUND);
    expect_ok(ANNOUNCE(w, 1, .port = 1));
    expect_ok(ANNOUNCE(w, 2, .port = 2, .weight = 3));
    expect_ok(set_tag(w, 1, "zone", "east"));
    expect_uint(picks_of(w, "web=h1:1 healthy"), 25);
    expect_ok(set_tag(w, 0, "zone", "east"));
    expect_uint(picks_of(w, "web=h1:1 healthy"), 100);
    expect_ok(report(w, "web", GB_HEALTH_FAILING, ""));
    expect_uint(picks_of(w, "web=h2:2 healthy"), 100);
    world_close(w);
}

GB_TEST(catalog, limits_are_named_and_many_services_leave_room_for_tags)
{
    world *w = start_world(t, (world_options){0});
    expect_err(ANNOUNCE(w, 1, .port = 0), GB_EINVAL);
    expect_err(ANNOUNCE(w, 1, .port = 1, .address = TEXT("db:5432")), GB_EINVAL);
    expect_err(ANNOUNCE(w, 1, .port = 1, .service = TEXT("a.b")), GB_EINVAL);
    const gb_slice tags[65] = {{0}};
    expect_err(ANNOUNCE(w, 1, .port = 1, .tags = tags, .tag_count = 65), GB_EVALUE_SIZE);
    expect_str(info.text, "an instance may have at most 64 tags, but this one has 65");
    for (int i = 0; i <= GB_INSTANCES_MAX; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "s%d", i);
        expect_err(ANNOUNCE(w, 1, .service = TEXT(name), .port = 1),
                   i < GB_INSTANCES_MAX ? GB_OK : GB_EKEYS);
    }
    expect_str(info.text, "a node may have at most 5000 instances");
    expect_ok(set_tag(w, 1, "role", "api"));
    expect_ok(set_tag(w, 1, "zone", "east"));
    expect_str(tag_of(w, "service.s0"), "1");
    world_close(w);
}

GB_TEST(catalog, services_that_come_and_go_leave_keys_for_tags)
{
    world *w = start_world(t, (world_options){0});
    expect_ok(ANNOUNCE(w, 1, .port = 1));
    for (int i = 0; i < 300; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "s%d", i);
        expect_ok(ANNOUNCE(w, 1, .service = TEXT(name), .port = 1));
        expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT(name)));
    }
    expect_ok(set_tag(w, 1, "role", "api"));
    expect_ok(report(w, "web", GB_HEALTH_FAILING, ""));
    expect_str(tag_of(w, "offline.web"), "1 failing");
    world_close(w);
}

GB_TEST(catalog, only_tags_that_seem_meant_as_services_are_mistakes)
{
    static const char *const tags[][2] = {{"service.user_api", "9000"}, {"service.web", "db:80"},
                                          {"service.web", "80/tcp"},    {"offline.web", "80"},
                                          {"service.web", "80"},        {"service.version", "1.2"},
                                          {"service.owner", "team-1"},  {"port", "x:1"}};
    for (size_t i = 0; i < sizeof tags / sizeof *tags; i++) {
        expect_uint(gb_service_tag_mistake((gb_tag){TEXT(tags[i][0]), TEXT(tags[i][1])}) != NULL,
                    i < 4);
    }
}

GB_TEST(catalog, a_damaged_record_is_ignored_or_listed_as_a_valid_instance)
{
    world *w = start_world(t, (world_options){0});
    const gb_tag pair = {TEXT("k"), TEXT("v")};
    const gb_instance_check check = {.id = TEXT("c")};
    const gb_instance instance = {.service = TEXT("web"),
                                  .id = TEXT("a"),
                                  .port = 1,
                                  .weight = 1,
                                  .warning_weight = 1,
                                  .tags = &pair.key,
                                  .tag_count = 1,
                                  .metadata = &pair,
                                  .metadata_count = 1,
                                  .checks = &check,
                                  .check_count = 1};
    gb_record *record = gb_instance_encode(t->allocator, &instance);
    gb_slice value = gb_record_value(record);
    for (size_t i = 0; i < 2000; i++) {
        uint8_t bytes[64];
        memcpy(bytes, value.base, value.len);
        bytes[i % value.len] ^= i > value.len ? (uint8_t)gb_rng_u64(&w->rng) : 0;
        expect_ok(gb_engine_set(w->nodes[1].engine, w->now, GB_LANE_SYSTEM,
                                TEXT(GB_GROUP_INSTANCES), instance.id, GB_VALUE_BYTES,
                                gb_slice_make(bytes, i < value.len ? i : value.len), 0));
        world_flush(w, 1);
        expect_null(strstr(listed(w), "unknown"));
        if (i <= value.len) {
            expect_str(listing, i < value.len ? "" : "a=h1:1 healthy");
        }
    }
    gb_record_release(t->allocator, record);
    world_close(w);
}

static bool attempt_changes(gb_test *t, const gb_allocator *allocator)
{
    world *w = world_open(
        t, &(world_options){.node_count = 2, .engine_allocator = allocator, .may_fail = true});
    bool is_done = world_try_start(w, 1, "node-1", 0, NULL, 0) == GB_OK &&
                   ANNOUNCE(w, 1, .port = 1) == GB_OK &&
                   ANNOUNCE(w, 1, .id = TEXT("a"), .port = 2, .ttl_ms = 5) == GB_OK &&
                   set_tag(w, 1, "service.db", "3") == GB_OK &&
                   set_tag(w, 1, "offline.web", "1 failing") == GB_OK &&
                   drain(w, GB_SERVICE_DRAIN, "") == GB_OK &&
                   CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("web")) == GB_OK;
    world_check(w);
    world_run(w, WORLD_S);
    world_check(w);
    world_close(w);
    return is_done;
}

GB_TEST(catalog, no_failed_allocation_leaks_or_crashes)
{
    gb_test_each_allocation_failure(t, attempt_changes);
}

static void count_drain(void *user, const gb_service_change *rule)
{
    *(unsigned *)user += rule->kind == GB_SERVICE_DRAIN;
}

GB_TEST(catalog, one_own_instance_or_drain_is_found_by_its_exact_name)
{
    world *w = start_world(t, (world_options){0});
    const gb_engine *e = w->nodes[1].engine;
    unsigned drains = 0;
    listing[0] = '\0';
    expect_ok(gb_catalog_find_own(e, TEXT("a"), describe, NULL));
    gb_catalog_find_drain(e, GB_DRAIN_NODE, TEXT(""), count_drain, &drains);
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    expect_ok(ANNOUNCE(w, 2, .id = TEXT("A"), .port = 2));
    expect_ok(set_tag(w, 1, "service.db", "3"));
    expect_ok(drain(w, GB_SERVICE_DRAIN, "a"));
    world_run(w, WORLD_S);
    expect_ok(gb_catalog_find_own(e, TEXT("a"), describe, NULL));
    expect_ok(gb_catalog_find_own(e, TEXT("A"), describe, NULL));
    expect_ok(gb_catalog_find_own(e, TEXT("db"), describe, NULL));
    expect_str(listing, "a=h1:1 draining, db=h1:3 healthy");
    for (uint8_t scope = GB_DRAIN_NODE; scope <= (uint8_t)GB_DRAIN_NAMED; scope++) {
        gb_catalog_find_drain(e, scope, TEXT("a"), count_drain, &drains);
    }
    expect_uint(drains, 1);
    world_close(w);
}

/* ---- The host's offline tag ------------------------------------------------------------------ */

static gb_err delete_tag(world *w, const char *key)
{
    gb_err err = gb_engine_delete_tag(w->nodes[1].engine, w->now, TEXT(key));
    world_flush(w, 1);
    return err;
}

GB_TEST(catalog, the_host_s_offline_tag_withdraws_an_instance_until_it_is_deleted)
{
    /* With a weight, members follow the record and not the tag. */
    for (uint16_t weight = 1; weight <= 2; weight++) {
        world *w = start_world(t, (world_options){0});
        expect_ok(ANNOUNCE(w, 1, .port = 1, .weight = weight));
        expect_ok(ANNOUNCE(w, 1, .id = TEXT("x"), .port = 2));
        expect_ok(set_tag(w, 1, "offline.web", "1 failing by hand"));
        expect_str(listed(w), "web=h1:1 failing, x=h1:2 healthy");
        expect_ok(report(w, "web", GB_HEALTH_FAILING, "no disk"));
        expect_ok(report(w, "web", GB_HEALTH_HEALTHY, ""));
        expect_ok(drain(w, GB_SERVICE_DRAIN, ""));
        expect_ok(drain(w, GB_SERVICE_RESUME, ""));
        expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("web")));
        expect_ok(ANNOUNCE(w, 1, .port = 1, .weight = weight));
        expect_str(listed(w), "web=h1:1 failing, x=h1:2 healthy");
        expect_str(tag_of(w, "offline.web"), "1 failing by hand");
        expect_str(tag_of(w, "service.web"), "");
        expect_ok(delete_tag(w, "offline.web"));
        expect_str(listed(w), "web=h1:1 healthy, x=h1:2 healthy");
        expect_str(tag_of(w, "service.web"), "1");
        world_close(w);
    }
}

GB_TEST(catalog, the_host_takes_an_offline_tag_over_by_setting_the_same_value)
{
    world *w = start_world(t, (world_options){0});
    expect_ok(ANNOUNCE(w, 1, .port = 1));
    expect_ok(drain(w, GB_SERVICE_DRAIN, "web"));
    expect_uint(gb_catalog_is_host_tag(w->nodes[1].engine, TEXT("offline.web")), false);
    expect_ok(set_tag(w, 1, "offline.web", "1 draining"));
    expect_uint(gb_catalog_is_host_tag(w->nodes[1].engine, TEXT("offline.web")), true);
    expect_ok(drain(w, GB_SERVICE_RESUME, "web"));
    expect_str(listed(w), "web=h1:1 draining");
    world_close(w);
}

GB_TEST(catalog, the_tag_of_another_instance_does_not_swallow_the_host_s)
{
    for (int is_failing = 0; is_failing < 2; is_failing++) {
        world *w = start_world(t, (world_options){0});
        expect_ok(ANNOUNCE(w, 1, .id = TEXT("x"), .port = 1));
        expect_ok(report(w, "x", is_failing ? GB_HEALTH_FAILING : GB_HEALTH_HEALTHY, ""));
        expect_ok(set_tag(w, 1, "service.web", "1"));
        expect_str(listed(w), is_failing ? "web=h1:1 healthy, x=h1:1 failing"
                                         : "web=h1:1 healthy, x=h1:1 healthy");
        expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("x")));
        expect_str(listed(w), "web=h1:1 healthy");
        world_close(w);
    }
}

GB_TEST(catalog, a_deleted_offline_tag_leaves_no_instance_behind)
{
    world *w = start_world(t, (world_options){0});
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1));
    expect_ok(set_tag(w, 1, "offline.Web", "9 failing"));
    expect_str(listed(w), "a=h1:1 healthy, web=h1:9 failing");
    expect_ok(delete_tag(w, "offline.Web"));
    expect_str(listed(w), "a=h1:1 healthy");
    world_close(w);
}

static void change_at_random(world *w, gb_rng *rng)
{
    static const char *const names[] = {"web", "db", "a", "b", "c", ""};
    static const char *const tags[][2] = {{"service.web", "1"},
                                          {"service.db", "2"},
                                          {"offline.web", "1 draining"},
                                          {"offline.Web", "2 failing"},
                                          {"offline.web", "wrong"}};
    gb_slice name = TEXT(names[gb_rng_u64(rng) % 6]);
    const char *const *tag = tags[gb_rng_u64(rng) % 5];
    gb_instance instance = {.size = sizeof instance, .id = name};
    instance.service = TEXT(names[gb_rng_u64(rng) % 2]);
    instance.port = (uint16_t)(1 + gb_rng_u64(rng) % 2);
    instance.ttl_ms = (uint32_t)(gb_rng_u64(rng) % 3 * 100);
    gb_service_change wanted = {.name = name, .instance = &instance};
    wanted.kind = (uint8_t)(GB_SERVICE_ANNOUNCE + gb_rng_u64(rng) % GB_SERVICE_REMOVE_DRAIN);
    wanted.scope = (uint8_t)(gb_rng_u64(rng) % (GB_DRAIN_NAMED + 1));
    wanted.health = (uint8_t)(gb_rng_u64(rng) % (GB_HEALTH_FAILING + 1));
    uint64_t choice = gb_rng_u64(rng) % 12;
    if (choice == 0) {
        (void)set_tag(w, 1, tag[0], tag[1]);
    } else if (choice < 3) {
        (void)delete_tag(w, tag[0]);
    } else {
        (void)change(w, 1, wanted);
    }
}

GB_TEST(catalog, random_changes_keep_the_invariants_and_all_members_agree)
{
    world *w = start_world(t, (world_options){0});
    gb_rng rng = w->rng;
    for (int i = 0; i < 2000; i++) {
        change_at_random(w, &rng);
        char own[sizeof listing];
        memcpy(own, listed_at(w, 1), sizeof own);
        expect_str(listed(w), own);
    }
    world_close(w);
}

/* ---- A restart of all nodes ------------------------------------------------------------------ */

static uint8_t snapshot[1024];
static size_t snapshot_size;

/* Node 1 has two instances. Node 0 has stopped with a grace of 10 s, and has left a snapshot. */
static world *start_and_stop_reader(gb_test *t, world_options options)
{
    world *w = start_world(t, options);
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1, .address = TEXT("db")));
    expect_ok(ANNOUNCE(w, 1, .port = 2));
    world_run(w, WORLD_S);
    expect_uint(gb_catalog_snapshot(w->nodes[0].engine, snapshot, sizeof snapshot), 0);
    expect_ok(CHANGE(w, 0, .kind = GB_SERVICE_RESTART, .grace_ms = 10000));
    expect_uint(gb_catalog_snapshot(w->nodes[0].engine, snapshot, 40), 0);
    snapshot_size = gb_catalog_snapshot(w->nodes[0].engine, snapshot, sizeof snapshot);
    world_kill(w, 0);
    return w;
}

static gb_err inherit(world *w)
{
    gb_err err =
        gb_catalog_inherit(w->nodes[0].engine, w->now, gb_slice_make(snapshot, snapshot_size));
    world_flush(w, 0);
    return err;
}

static gb_err restart_reader(world *w)
{
    const uint32_t seeds[] = {0, 2};
    world_start_with(w, 0, "node-0", 0, seeds, 2);
    return inherit(w);
}

GB_TEST(catalog, a_restart_of_all_nodes_withdraws_nothing_within_the_grace)
{
    for (int has_survivor = 0; has_survivor <= 1; has_survivor++) {
        bool is_strict = false;
        world *w = start_and_stop_reader(
            t, (world_options){.on_event = expect_both, .on_event_user = &is_strict});
        stop(w, 10000);
        if (!has_survivor) {
            world_kill(w, 2);
        }
        is_strict = true;
        expect_ok(restart_reader(w));
        world_run(w, 9 * WORLD_S);
        expect_uint(picks_of(w, "web=h1:2 healthy"), 50);
        world_start(w, 1, 0);
        expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1, .address = TEXT("db")));
        expect_ok(ANNOUNCE(w, 1, .port = 2));
        world_run(w, 15 * WORLD_S);
        expect_str(listed(w), "a=db:1 healthy, web=h1:2 healthy");
        world_close(w);
    }
}

GB_TEST(catalog, inherited_instances_end_with_the_grace_despite_another_restart)
{
    world *w = start_and_stop_reader(t, (world_options){0});
    world_kill(w, 1);
    world_kill(w, 2);
    expect_ok(restart_reader(w));
    world_run(w, 6 * WORLD_S);
    expect_ok(CHANGE(w, 0, .kind = GB_SERVICE_RESTART, .grace_ms = 10000));
    snapshot_size = gb_catalog_snapshot(w->nodes[0].engine, snapshot, sizeof snapshot);
    world_kill(w, 0);
    expect_ok(restart_reader(w));
    world_run(w, 3 * WORLD_S);
    expect_str(listed(w), "a=db:1 healthy, web=h1:2 healthy");
    world_run(w, WORLD_S);
    expect_str(listed(w), "");
    world_close(w);
}

GB_TEST(catalog, inherited_instances_give_way_to_what_has_happened_meanwhile)
{
    enum { WITHDRAWAL, LEAVE, CRASH };
    for (int event = WITHDRAWAL; event <= CRASH; event++) {
        world *w = start_and_stop_reader(t, (world_options){0});
        if (event == WITHDRAWAL) {
            expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("web")));
        } else if (event == LEAVE) {
            stop(w, 0);
        } else {
            world_kill(w, 1);
            world_start(w, 1, 0);
        }
        expect_ok(restart_reader(w));
        world_run(w, WORLD_S);
        expect_ok(inherit(w)); /* it skips the members that are known */
        expect_str(listed(w), event == WITHDRAWAL ? "a=db:1 healthy" : "");
        world_close(w);
    }
}

static bool attempt_inheritance(gb_test *t, const gb_allocator *allocator)
{
    world *w = world_open(
        t, &(world_options){.node_count = 1, .engine_allocator = allocator, .may_fail = true});
    gb_err err = world_try_start(w, 0, "node-0", 0, NULL, 0);
    err = err == GB_OK ? inherit(w) : err;
    if (err == GB_EMALFORMED) {
        expect_str(listed(w), "");
    } else if (err == GB_OK) {
        (void)gb_catalog_pick(w->nodes[0].engine, TEXT("web"), 0, describe, NULL);
    }
    world_check(w);
    world_close(w);
    return err == GB_OK;
}

GB_TEST(catalog, a_damaged_snapshot_or_a_failed_allocation_does_no_harm)
{
    world_close(start_and_stop_reader(t, (world_options){0}));
    gb_test_each_allocation_failure(t, attempt_inheritance);
    for (size_t bit = 0; bit < 8 * snapshot_size; bit++) {
        snapshot[bit / 8] ^= (uint8_t)(1U << bit % 8);
        (void)attempt_inheritance(t, t->allocator);
        snapshot[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    while (--snapshot_size > 1) {
        expect_uint(attempt_inheritance(t, t->allocator), false);
    }
}

/* ---- Cost ------------------------------------------------------------------------------------ */

/* Without `service`, each instance is a service of its own. */
static void add_drained_instances(world *w, const char *service, int from, int to)
{
    gb_test *t = w->test;
    for (int i = from; i < to; i++) {
        char id[16];
        (void)snprintf(id, sizeof id, "s%d", i);
        expect_ok(ANNOUNCE(w, 1, .service = TEXT(service != NULL ? service : id), .id = TEXT(id),
                           .port = 1, .ttl_ms = 3600000));
        expect_ok(drain(w, GB_SERVICE_DRAIN, id));
    }
    world_run(w, WORLD_S);
}

/* The least CPU time that the owner and two receivers take for one change of each kind. */
static clock_t time_of_changes(world *w)
{
    gb_test *t = w->test;
    clock_t least = 0;
    for (int i = 0; i < 30; i++) {
        clock_t start = clock();
        expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 2, .ttl_ms = 10));
        world_run(w, 20 * WORLD_MS);
        expect_ok(report(w, "a", GB_HEALTH_HEALTHY, ""));
        expect_ok(drain(w, GB_SERVICE_DRAIN, "a"));
        expect_ok(drain(w, GB_SERVICE_RESUME, "a"));
        expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("a")));
        world_run(w, 20 * WORLD_MS);
        clock_t time = clock() - start;
        least = i == 0 || time < least ? time : least;
    }
    return least;
}

GB_TEST(catalog, a_change_costs_about_the_same_with_many_instances_and_drains)
{
    const char *const services[] = {"web", NULL};
    for (int i = 0; i < 2; i++) {
        world *w = start_world(t, (world_options){0});
        add_drained_instances(w, services[i], 0, 50);
        clock_t few = time_of_changes(w);
        add_drained_instances(w, services[i], 50, 1000);
        expect_uint(time_of_changes(w) <= 3 * few, true);
        world_check(w);
        world_close(w);
    }
}

/* ---- Falling back ---------------------------------------------------------------------------- */

static bool mark_port(void *user, const gb_instance *in)
{
    ((char *)user)[in->port - 1] = (in->flags & GB_INSTANCE_IS_FALLBACK) != 0 ? 'F' : 'o';
    if ((in->flags & GB_INSTANCE_IS_TIMED_OUT) != 0) {
        ((char *)user)[in->port - 1] = 'T';
    }
    return true;
}

/* For the ports 1 to 4: whether node 0 picks it as offered (o), as timed out (T), as a fallback (F)
 * or never (-). */
static const char *picked_with(world *w, const char *tag, uint64_t fallback_ms,
                               bool allows_timed_out)
{
    (void)listed(w);
    const gb_pick_options options = {.tag = TEXT(tag), .fallback_ms = fallback_ms};
    (void)snprintf(listing, sizeof listing, "----");
    for (uint64_t random = 0; random < 12; random++) {
        (void)gb_catalog_pick_with(w->nodes[0].engine, w->now, TEXT("web"), &options,
                                   allows_timed_out, random, mark_port, listing);
    }
    return listing;
}

static const char *picked(world *w, const char *tag, uint64_t fallback_ms)
{
    return picked_with(w, tag, fallback_ms, false);
}

/* Node 1 has a healthy instance with a tag, a failing one, a drained one and a withdrawn one. */
static world *start_provider(gb_test *t)
{
    world *w = start_world(t, (world_options){.has_detector = true, .on_event = watcher_on_event});
    const gb_slice tag = TEXT("v2");
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 1, .tags = &tag, .tag_count = 1));
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("b"), .port = 2));
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("c"), .port = 3));
    expect_ok(ANNOUNCE(w, 1, .id = TEXT("d"), .port = 4));
    expect_str(picked(w, "", 60000), "oooo");
    expect_ok(report(w, "b", GB_HEALTH_FAILING, ""));
    expect_ok(drain(w, GB_SERVICE_DRAIN, "c"));
    expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("d")));
    expect_str(picked(w, "", 60000), "o---");
    return w;
}

static void run_until_lost(world *w)
{
    gb_test *t = w->test;
    for (int i = 0; i < 5000 && strcmp(picked(w, "v2", 1000), "o---") == 0; i++) {
        world_run(w, 20 * WORLD_MS);
    }
    expect_str(listing, "F---");
}

GB_TEST(catalog, a_pick_falls_back_for_a_time_while_gossip_is_blocked)
{
    world *w = start_provider(t);
    w->nodes[1].part = 1;
    run_until_lost(w);
    expect_str(listed(w), "a=h1:1 dead, b=h1:2 dead, c=h1:3 dead");
    expect_str(picked(w, "", 0), "----");
    world_run(w, 9 * WORLD_S);
    expect_ok(set_tag(w, 0, "zone", "east"));
    expect_str(picked(w, "", 10000), "F---");
    expect_str(picked(w, "", 9000), "----");
    expect_ok(ANNOUNCE(w, 0, .port = 4));
    expect_str(picked(w, "", 60000), "---o");
    expect_str(picked(w, "v2", 60000), "F---");
    expect_str(picked(w, "V2", 60000), "----");
    expect_ok(report(w, "a", GB_HEALTH_FAILING, ""));
    w->nodes[1].part = 0;
    world_run(w, 60 * WORLD_S);
    expect_str(picked(w, "v2", UINT64_MAX), "----");
    world_close(w);
}

static gb_err report_timeout(world *w, const char *id, const char *check)
{
    return CHANGE(w, 1, .kind = GB_SERVICE_REPORT, .name = TEXT(id), .check = TEXT(check),
                  .health = GB_HEALTH_FAILING, .is_timed_out = true);
}

GB_TEST(catalog, a_pick_may_choose_what_only_timed_out_if_nothing_is_offered)
{
    world *w = start_provider(t);
    const gb_instance_check checks[] = {{.id = TEXT("http")}, {.id = TEXT("tcp")}};
    expect_ok(ANNOUNCE(w, 1, .port = 4, .checks = checks, .check_count = 2));
    expect_ok(report_timeout(w, "web", "http"));
    expect_ok(report_timeout(w, "c", ""));
    expect_str(picked_with(w, "", 0, true), "o---");
    expect_ok(report_timeout(w, "a", ""));
    expect_str(picked(w, "", 60000), "----");
    expect_str(picked_with(w, "", 0, true), "T--T");
    expect_str(picked_with(w, "v2", 0, true), "T---");
    expect_ok(ANNOUNCE(w, 1, .port = 4, .checks = checks, .check_count = 2, .weight = 2));
    expect_ok(report(w, "a", GB_HEALTH_FAILING, "status 503"));
    expect_str(picked_with(w, "", 0, true), "---T");
    for (int health = GB_HEALTH_STARTING; health <= GB_HEALTH_FAILING; health++) {
        expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_REPORT, .name = TEXT("web"), .check = TEXT("tcp"),
                         .health = (uint8_t)health));
        expect_str(picked_with(w, "", 0, true), "----");
    }
    expect_ok(report(w, "b", GB_HEALTH_HEALTHY, ""));
    expect_ok(report_timeout(w, "b", ""));
    expect_str(picked_with(w, "", 0, true), "-T--");
    w->nodes[1].part = 1;
    world_run(w, 60 * WORLD_S);
    expect_str(picked_with(w, "", GB_FALLBACK_MAX_MS, true), "----");
    world_close(w);
}

GB_TEST(catalog, an_instance_is_timed_out_only_while_all_its_failures_are_timeouts)
{
    world *w = start_provider(t);
    expect_ok(report(w, "c", GB_HEALTH_FAILING, "status 503"));
    expect_ok(report_timeout(w, "a", ""));
    expect_str(picked_with(w, "", 0, true), "T---");
    expect_ok(report(w, "a", GB_HEALTH_FAILING, "status 503"));
    expect_str(picked_with(w, "", 0, true), "----");
    uint64_t change_no = gb_engine_change_no(w->nodes[1].engine);
    for (int i = 0; i < 3; i++) {
        expect_ok(report_timeout(w, "a", ""));
        expect_ok(report(w, "a", GB_HEALTH_FAILING, "status 500"));
    }
    expect_true(gb_engine_change_no(w->nodes[1].engine) == change_no);
    expect_ok(report(w, "a", GB_HEALTH_HEALTHY, ""));
    expect_ok(report_timeout(w, "a", ""));
    expect_str(picked_with(w, "", 0, true), "T---");
    world_close(w);
}

GB_TEST(catalog, a_reported_timeout_ends_with_the_ttl)
{
    world *w = start_provider(t);
    expect_ok(report(w, "a", GB_HEALTH_FAILING, "status 503"));
    expect_ok(ANNOUNCE(w, 1, .port = 4, .ttl_ms = 30000));
    expect_ok(report_timeout(w, "web", ""));
    expect_str(picked_with(w, "", 0, true), "---T");
    world_run(w, 31 * WORLD_S);
    expect_str(picked_with(w, "", 0, true), "----");
    world_close(w);
}

GB_TEST(catalog, a_fallback_outlasts_a_crash_until_the_new_process_decides)
{
    enum { ANNOUNCEMENT, FAILURE, WITHDRAWAL, LEAVE, OUTCOMES };
    for (int i = 0; i < 2 * OUTCOMES; i++) {
        world *w = start_provider(t);
        world_kill(w, 1);
        if (i >= OUTCOMES) {
            run_until_lost(w);
        }
        world_start(w, 1, 0);
        world_run(w, 15 * WORLD_S);
        expect_str(listed(w), "");
        expect_str(picked(w, "", 60000), "F---");
        int outcome = i % OUTCOMES;
        if (outcome == LEAVE) {
            stop(w, 0);
        } else if (outcome == WITHDRAWAL) {
            /* Without a flush between the two, the members get only the tombstone. */
            const gb_instance a = {.size = sizeof a,
                                   .service = TEXT("web"),
                                   .id = TEXT("a"),
                                   .address = TEXT("db"),
                                   .port = 1};
            const gb_service_change first = {.kind = GB_SERVICE_ANNOUNCE, .instance = &a};
            expect_ok(gb_catalog_change(w->nodes[1].engine, w->now, &first, NULL));
            expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = a.id));
        } else {
            const gb_instance_check check = {.id = TEXT("c"), .health = GB_HEALTH_FAILING};
            expect_ok(ANNOUNCE(w, 1, .id = TEXT("a"), .port = 2, .checks = &check,
                               .check_count = outcome == FAILURE));
        }
        expect_str(picked(w, "", 60000), outcome == ANNOUNCEMENT ? "-o--" : "----");
        expect_uint(gb_catalog_of(w->nodes[0].engine)->lost.count, 0);
        world_close(w);
    }
}

GB_TEST(catalog, a_fallback_follows_a_grace_and_ends_after_an_hour_also_for_a_new_node)
{
    world *w = start_provider(t);
    stop(w, 5000);
    run_until_lost(w);
    expect_str(listed(w), "");
    world_kill(w, 0);
    world_start_with(w, 0, "node-0", 0, (const uint32_t[]){2}, 1);
    world_run(w, 10 * WORLD_S);
    expect_str(picked(w, "", 11000), "F---");
    expect_str(picked(w, "", 9000), "----");
    world_run(w, 3585 * WORLD_S);
    expect_str(picked(w, "", UINT64_MAX), "F---");
    world_run(w, 6 * WORLD_S);
    expect_str(picked(w, "", UINT64_MAX), "----");
    world_run(w, 10 * WORLD_S);
    expect_ok(set_tag(w, 0, "zone", "east"));
    expect_uint(gb_catalog_of(w->nodes[0].engine)->services.count, 0);
    world_close(w);
}

GB_TEST(catalog, inherited_instances_become_fallbacks_until_their_member_is_heard)
{
    world *w = start_and_stop_reader(t, (world_options){0});
    w->nodes[0].part = 1;
    expect_ok(restart_reader(w));
    expect_ok(CHANGE(w, 1, .kind = GB_SERVICE_WITHDRAW, .name = TEXT("web")));
    expect_ok(drain(w, GB_SERVICE_DRAIN, "a"));
    world_run(w, 11 * WORLD_S);
    expect_str(picked(w, "", 2000), "FF--");
    w->nodes[0].part = 0;
    world_run(w, 60 * WORLD_S);
    expect_str(picked(w, "", UINT64_MAX), "----");
    world_close(w);
}

static void describe_gone(void *user, gb_slice member, gb_slice id)
{
    (void)user;
    size_t at = strlen(listing);
    (void)snprintf(listing + at, sizeof listing - at, "%.*s/%.*s ", SHOW(member), SHOW(id));
}

GB_TEST(catalog, a_deleted_tag_and_a_member_that_left_are_gone_and_no_fallback)
{
    world *w = start_provider(t);
    expect_ok(set_tag(w, 2, "service.web", "4"));
    expect_str(picked(w, "", 60000), "o--o");
    expect_ok(gb_engine_delete_tag(w->nodes[2].engine, w->now, TEXT("service.web")));
    world_flush(w, 2);
    for (int has_left = 0; has_left <= 1; has_left++) {
        if (has_left) {
            stop(w, 0);
        }
        expect_str(picked(w, "", 60000), has_left ? "----" : "o---");
        listing[0] = '\0';
        gb_catalog_visit_gone(w->nodes[0].engine, describe_gone, NULL);
        expect_str(listing, has_left ? "node-1/ node-2/web " : "node-1/d node-2/web ");
    }
    world_close(w);
}

GB_TEST(catalog, a_crash_loop_with_new_ids_keeps_only_the_newest_fallbacks)
{
    world *w = start_world(t, (world_options){0});
    world_kill(w, 2);
    for (int i = 1; i <= 17000; i++) {
        char id[16];
        (void)snprintf(id, sizeof id, "s%d", i);
        expect_ok(ANNOUNCE(w, 1, .id = TEXT(id), .port = 1, .address = TEXT("db")));
        if (i % 1000 == 0) {
            world_run(w, WORLD_S);
            world_kill(w, 1);
            world_start(w, 1, 0);
        }
    }
    world_run(w, WORLD_S);
    world_check(w);
    expect_uint(gb_catalog_of(w->nodes[0].engine)->lost.count, GB_LOST_MAX);
    expect_uint(gb_lost_find(w->nodes[0].engine, TEXT("node-1"), TEXT("s17000")) != NULL, true);
    world_close(w);
}
