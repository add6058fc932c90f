/* SPDX-License-Identifier: Apache-2.0 */
/* A member on a slow link delays only itself, whichever place it has in the writer's tree. */
#include "shared_world.h"

#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"

#define SLOW_RATE 50000u
#define KEY_COUNT 2000u
#define WRITER 1u
#define TICK (50 * WORLD_MS)

typedef enum layout { MESH, RINGS, ZONES } layout;

static const uint32_t member_counts[] = {[MESH] = 5, [RINGS] = 22, [ZONES] = 9};

static start_options options_of(layout kind, uint32_t index)
{
    static const char *const zones[] = {"a", "b", "c"};
    return (start_options){.zone = kind == ZONES ? zones[index % 3] : NULL};
}

static world *open_beside_slow(gb_test *t, layout kind, uint32_t slow)
{
    uint32_t count = member_counts[kind];
    const world_options options = {
        .node_count = count + 1, .has_detector = true, .bottleneck_rate = SLOW_RATE};
    world *w = world_open(t, &options);
    w->nodes[slow].is_far = true;
    start(w, WRITER, WRITER, options_of(kind, WRITER));
    for (uint32_t i = 0; i < count; i++) {
        if (i != WRITER) {
            join(w, i, WRITER, options_of(kind, i));
        }
    }
    world_run(w, 10 * WORLD_S);
    return w;
}

/* Four times what the slow link carries. */
static void write_tick(world *w)
{
    static char value[1001];
    static uint32_t number;
    memset(value, 'x', sizeof value - 1);
    for (uint32_t i = 0; i < 10; i++) {
        number++;
        world_set(w, WRITER, numbered(number % KEY_COUNT), value);
    }
    world_flush(w, WRITER);
    world_run(w, TICK);
}

/* Writes for `seconds`. Each member but `slow` must have each second's marker by the next one. */
static void write_and_check(world *w, uint32_t slow, uint32_t seconds)
{
    gb_test *t = w->test;
    for (uint32_t second = 0; second < seconds; second++) {
        char marker[16];
        (void)snprintf(marker, sizeof marker, "%" PRIu64, w->now);
        world_set(w, WRITER, "marker", marker);
        for (uint64_t passed = 0; passed < WORLD_S; passed += TICK) {
            write_tick(w);
        }
        for (uint32_t i = 0; i < w->options.node_count; i++) {
            if (i != slow && engine(w, i) != NULL) {
                expect_slice(world_get(w, i, WRITER, "marker"), TEXT(marker));
            }
        }
    }
}

/* Returns a neighbour of the writer, through which its values reach other members. */
static uint32_t find_relay(gb_test *t, layout kind, uint32_t skipped)
{
    world *w = open_beside_slow(t, kind, member_counts[kind]);
    write_and_check(w, WRITER, 1);
    uint32_t found = 0;
    for (uint32_t i = 0; i < member_counts[kind]; i++) {
        const gb_link *link =
            peer_at(engine(w, WRITER), world_participant(w, WRITER, i)->slot)->link;
        if (link != NULL && !know_is_lazy(link, engine(w, WRITER)->self->slot) && skipped-- == 0) {
            found = i;
        }
    }
    world_close(w);
    return found;
}

static void check_relays(gb_test *t, layout kind)
{
    for (uint32_t skipped = 0; skipped < 2; skipped++) {
        uint32_t slow = find_relay(t, kind, skipped);
        world *w = open_beside_slow(t, kind, slow);
        write_and_check(w, slow, 8);
        expect_true(world_run_until(w, world_is_converged, NULL, 180 * WORLD_S));
        world_close(w);
    }
}

GB_TEST(slow_member, it_holds_nobody_back_in_a_mesh_and_catches_up)
{
    check_relays(t, MESH);
}

GB_TEST(slow_member, nor_as_a_relay_on_rings)
{
    check_relays(t, RINGS);
}

GB_TEST(slow_member, nor_as_a_relay_with_zones)
{
    check_relays(t, ZONES);
}

GB_TEST(slow_member, a_writer_behind_the_slow_link_is_paced)
{
    for (layout kind = MESH; kind <= ZONES; kind++) {
        world *w = open_beside_slow(t, kind, WRITER);
        for (uint32_t i = 0; i < 200; i++) {
            write_tick(w);
        }
        expect_true(engine(w, WRITER)->flow.is_on);
        world_close(w);
    }
}

GB_TEST(slow_member, a_joiner_does_not_depend_on_a_slow_seed)
{
    for (layout kind = MESH; kind <= ZONES; kind++) {
        const uint32_t slow = 0;
        const uint32_t joiner = member_counts[kind];
        world *w = open_beside_slow(t, kind, slow);
        write_and_check(w, slow, 4);
        expect_true(world_run_until(w, world_is_converged, NULL, 180 * WORLD_S));
        start(w, joiner, slow, options_of(kind, joiner));
        for (gb_time_us end = w->now + 7 * WORLD_S; !engine(w, joiner)->sync.is_synced;) {
            expect_true(w->now < end);
            write_tick(w);
        }
        write_and_check(w, slow, 5);
        world_close(w);
    }
}

GB_TEST(slow_member, a_joiner_on_a_slow_link_does_not_try_one_source_after_another)
{
    const uint32_t joiner = member_counts[MESH];
    world *w = open_beside_slow(t, MESH, joiner);
    write_and_check(w, joiner, 10);
    start(w, joiner, 0, options_of(MESH, joiner));
    expect_true(world_run_until(w, world_is_converged, NULL, 60 * WORLD_S));
    expect_true(engine(w, joiner)->inflows.duplicate_bytes < 40000);
    world_close(w);
}
