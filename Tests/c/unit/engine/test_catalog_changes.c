/* SPDX-License-Identifier: Apache-2.0 */
/* Reading only the instances that have changed. */
#include "world.h"

#include "engine/catalog/state.h"

#include <stdio.h>

#define INSTANCE_COUNT 100

typedef struct follower {
    world *w;
    uint64_t revision;
    unsigned listed;
    unsigned lost;
    unsigned ended;
    uint16_t last_port;
} follower;

/* Port 0 withdraws the instance. */
static void put(world *w, const char *service, int number, int port)
{
    gb_test *t = w->test;
    char id[16];
    (void)snprintf(id, sizeof id, "i%d", number);
    const gb_instance instance = {.size = sizeof instance,
                                  .service = gb_slice_from_str(service),
                                  .id = gb_slice_from_str(id),
                                  .port = (uint16_t)port};
    const gb_service_change change = {.kind = port > 0 ? GB_SERVICE_ANNOUNCE : GB_SERVICE_WITHDRAW,
                                      .instance = &instance,
                                      .name = instance.id};
    expect_ok(gb_catalog_change(w->nodes[1].engine, w->now, &change, NULL));
    world_flush(w, 1);
    world_run(w, 20 * WORLD_MS);
}

static void count_changed(void *user, const gb_changed_instance *changed)
{
    follower *f = user;
    f->lost += changed->lost != NULL ? 1 : 0;
    if (changed->listed != NULL) {
        f->listed++;
        f->last_port = changed->listed->port;
    } else if (changed->lost == NULL) {
        f->ended++;
    }
}

static const char *follow(follower *f)
{
    static char text[64];
    *f = (follower){.w = f->w, .revision = f->revision};
    f->revision = gb_catalog_visit_changed(f->w->nodes[0].engine, f->w->now,
                                           gb_slice_from_str("web"), f->revision, count_changed, f);
    (void)snprintf(text, sizeof text, "%u listed, %u lost, %u ended", f->listed, f->lost, f->ended);
    return text;
}

static follower start_following(gb_test *t)
{
    world *w = world_open(t, &(world_options){.node_count = 3, .has_detector = true});
    for (uint32_t i = 0; i < 3; i++) {
        world_start(w, i, 0);
    }
    world_run(w, 2 * WORLD_S);
    for (int i = 0; i < INSTANCE_COUNT; i++) {
        put(w, "web", i, 1);
    }
    return (follower){.w = w,
                      .revision = gb_catalog_revision(w->nodes[0].engine, gb_slice_from_str(""))};
}

GB_TEST(catalog_changes, a_reader_visits_only_what_changed_and_each_instance_once)
{
    follower f = start_following(t);
    put(f.w, "web", 7, 2);
    put(f.w, "web", 7, 3);
    expect_str(follow(&f), "1 listed, 0 lost, 0 ended");
    expect_uint(f.last_port, 3);
    put(f.w, "web", 8, 0);
    put(f.w, "api", 9, 1);
    expect_str(follow(&f), "0 listed, 0 lost, 2 ended");
    world_kill(f.w, 1);
    const gb_action dead = {.kind = GB_ACT_DEAD,
                            .name = gb_slice_from_str("node-1"),
                            .generation = f.w->nodes[1].generation};
    gb_engine_act(f.w->nodes[0].engine, f.w->now, &dead);
    world_flush(f.w, 0);
    world_run(f.w, 20 * WORLD_MS);
    expect_str(follow(&f), "98 listed, 98 lost, 0 ended");
    world_start(f.w, 1, 0);
    world_run(f.w, 20 * WORLD_S);
    expect_str(follow(&f), "0 listed, 98 lost, 0 ended");
    world_close(f.w);
}

GB_TEST(catalog_changes, a_reader_must_list_only_if_it_is_far_behind_in_its_own_service)
{
    follower f = start_following(t);
    for (int i = 0; i < 2 * GB_CHANGE_LOG_LENGTH; i++) {
        put(f.w, "api", INSTANCE_COUNT + i % INSTANCE_COUNT, i + 1);
    }
    put(f.w, "web", 7, 2);
    expect_str(follow(&f), "1 listed, 0 lost, 0 ended");
    for (int i = 0; i <= GB_CHANGE_LOG_LENGTH; i++) {
        put(f.w, "web", 7, i + 3);
    }
    expect_str(follow(&f), "0 listed, 0 lost, 0 ended");
    expect_uint(f.revision, 0);
    world_close(f.w);
}

GB_TEST(catalog_changes, a_reader_must_list_a_service_that_ended_and_began_again)
{
    follower f = start_following(t);
    for (int i = 0; i < 2 * INSTANCE_COUNT; i++) {
        put(f.w, "web", i, i < INSTANCE_COUNT ? 0 : 1);
    }
    expect_str(follow(&f), "0 listed, 0 lost, 0 ended");
    expect_uint(f.revision, 0);
    world_close(f.w);
}
