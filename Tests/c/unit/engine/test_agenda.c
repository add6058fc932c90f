/* SPDX-License-Identifier: Apache-2.0 */
/* test_agenda.c: the engine's deadline covers every job that is planned, wherever it was planned.
 */
#include "shared_world.h"

#include "engine/core/link.h"

#define COUNT 6u
#define VALUE_COUNT 100u
#define VALUE_SIZE 8000u

/* Each link keeps its own times too, so they show a job that the engine has lost. */
static void expect_no_timer_before_the_deadline(gb_test *t, const gb_engine *e)
{
    gb_time_us deadline = gb_engine_deadline(e);
    ENGINE_EACH_LINK(e, link)
    {
        expect_true(deadline <= link->due_at);
        if (link_is_member(link) && link->tree.i_have_count > 0) {
            expect_true(deadline <= link->tree.i_have_at);
        }
    }
}

/* world_flush flushes twice, and the second flush would find a job that the first has lost. So this
 * checks the engine whenever it sends, which is after the first flush. */
static void check_sender(uint32_t from, uint32_t to, gb_slice bytes, void *user)
{
    (void)to;
    (void)bytes;
    world *const *w = user;
    expect_no_timer_before_the_deadline((*w)->test, (*w)->nodes[from].engine);
}

/* A holder publishes its copies of shared values after the I-HAVEs have had their turn in the
 * flush. On the links outside its tree it announces them, which plans further I-HAVEs. */
GB_TEST(agenda, a_job_that_is_planned_after_its_turn_in_the_flush_is_not_lost)
{
    world *w = NULL;
    w = world_open(t, &(world_options){.node_count = COUNT,
                                       .has_detector = true,
                                       .on_send = check_sender,
                                       .on_event_user = &w});
    for (uint32_t i = 0; i < COUNT; i++) {
        start(w, i, 0, (start_options){.zone = i < COUNT / 2 ? "near" : "far"});
        world_run(w, WORLD_S);
    }
    world_run(w, 20 * WORLD_S); /* until the trees follow the zones */
    char value[VALUE_SIZE + 1] = {0};
    memset(value, 'v', VALUE_SIZE);
    for (uint32_t i = 0; i < VALUE_COUNT; i++) {
        expect_ok(try_set(w, 0, numbered(i), value, 0, NULL));
    }
    world_run(w, 10 * WORLD_S);
    expect_true(world_run_until(w, world_is_converged, NULL, 60 * WORLD_S));
    world_close(w);
}
