/* SPDX-License-Identifier: Apache-2.0 */
/* test_key_index.c: ranges of a changing table, against a model of numbered keys. */
#include "support/gb_test.h"

#include "platform/alloc.h"
#include "platform/assert.h"
#include "runtime/handoff/epoch.h"
#include "runtime/handoff/key_index.h"
#include "state/lane.h"

#include <pthread.h>
#include <sched.h>
#include <stdio.h>

#define KEY_COUNT 3000u
#define GROUP_KEY_COUNT 1000u

typedef struct model {
    gb_epoch epoch;
    gb_map *map;
    gb_table table;
    gb_key_source source;
    gb_record *records[KEY_COUNT]; /* ascending; the version is the position plus 1 */
    bool is_present[KEY_COUNT];
    /* Odd while the key is surely present. It grows before a removal and after an insertion. */
    _Atomic uint32_t phases[KEY_COUNT];
    _Atomic uint32_t read_count;
    _Atomic bool is_over;
} model;

static _Thread_local size_t touched_count;

static gb_record *record_of(void *item)
{
    touched_count++;
    return item;
}

static void reclaim(void *epoch, gb_epoch_release_fn release, void *object)
{
    gb_epoch_retire(epoch, release, object);
}

static void model_init(gb_test *t, model *m, const gb_allocator *allocator)
{
    /* Joined with their keys, these groups would sort differently. */
    static const char *const groups[] = {"a", "a0", "\xff"};
    memset(m, 0, sizeof *m);
    gb_epoch_init(&m->epoch, allocator);
    const gb_map_options options = {.allocator = allocator,
                                    .participant_count_max = 1,
                                    .hash_seed = t->seed,
                                    .reclaim = reclaim,
                                    .reclaim_user = &m->epoch};
    expect_ok(gb_map_open(&options, &m->map));
    m->source = (gb_key_source){allocator, m->map, &m->table, record_of};
    for (unsigned i = 0; i < KEY_COUNT; i++) {
        /* The last five keys of a group are prefixes of each other, up to the greatest size. */
        char key[GB_KEY_SIZE_MAX] = {0};
        unsigned number = i % GROUP_KEY_COUNT;
        (void)snprintf(key, sizeof key, "%03u", number < 995 ? number : 995);
        const gb_delta delta = {.version = i + 1,
                                .group = gb_slice_from_str(groups[i / GROUP_KEY_COUNT]),
                                .key =
                                    gb_slice_make(key, number <= 995 ? 3 : (number - 995) * 256)};
        expect_ok(gb_record_open(allocator, &delta, &m->records[i]));
        m->records[i]->hash = gb_map_key_hash(m->map, delta.group, delta.key);
    }
}

static void model_deinit(model *m)
{
    gb_epoch_deinit(&m->epoch);
    gb_table_deinit(&m->table, m->source.allocator);
    gb_map_close(m->map);
    for (size_t i = 0; i < KEY_COUNT; i++) {
        gb_record_release(m->source.allocator, m->records[i]);
    }
}

static void model_put(model *m, size_t i, bool is_present)
{
    const gb_table_retire retire = gb_map_table_retire(m->map);
    if (m->is_present[i] && !is_present) {
        m->phases[i]++;
        gb_table_remove(&m->table, m->records[i]->hash, m->records[i]);
        gb_table_shrink(&m->table, m->source.allocator, gb_lane_hash_of, retire);
        m->is_present[i] = false;
    } else if (!m->is_present[i] && is_present &&
               gb_table_reserve(&m->table, m->source.allocator, 1, gb_lane_hash_of, retire) ==
                   GB_OK) {
        gb_table_insert(&m->table, m->records[i]->hash, m->records[i]);
        m->phases[i]++;
        m->is_present[i] = true;
    }
    (void)gb_epoch_collect(&m->epoch, SIZE_MAX);
}

/* Sweeps over the keys, and in turn fills the table, halves it and nearly empties it. */
static void model_step(model *m, gb_rng *rng, size_t step)
{
    static const unsigned percents[] = {90, 50, 1};
    model_put(m, step * 1237 % KEY_COUNT, gb_rng_below(rng, 100) < percents[step / KEY_COUNT % 3]);
}

typedef struct found {
    bool is_sorted;
    uint64_t last_version;
    size_t count;
    size_t count_max; /* 0: none */
    bool has[KEY_COUNT];
} found;

static bool note_found(void *user, gb_record *record)
{
    found *f = user;
    GB_ASSERT(!f->has[record->version - 1] && (!f->is_sorted || record->version > f->last_version));
    f->last_version = record->version;
    f->has[record->version - 1] = true;
    return ++f->count != f->count_max;
}

/* Reads a random range. It asserts, because an expectation cannot end a test from another thread.
 */
static gb_err model_check(model *m, gb_rng *rng, bool is_sorted, bool is_quiet)
{
    static const size_t spans[] = {1000, 100, 10};
    size_t sample = gb_rng_below(rng, KEY_COUNT);
    size_t digits = gb_rng_below(rng, 3);
    size_t first = gb_rng_below(rng, 2) * gb_rng_below(rng, KEY_COUNT + 1);
    gb_key_range range = {.prefix = gb_slice_make(gb_record_key(m->records[sample]).base, digits)};
    range.group = gb_rng_below(rng, 4) > 0 ? gb_record_group(m->records[sample]) : range.group;
    range.after = first > 0 ? gb_key_name_of(m->records[first - 1]) : range.after;
    uint32_t phases[KEY_COUNT];
    for (size_t i = 0; i < KEY_COUNT; i++) {
        phases[i] = m->phases[i];
    }
    found f = {.is_sorted = is_sorted};
    gb_err err = GB_OK;
    _Atomic uint32_t *section = gb_epoch_enter(&m->epoch);
    if (is_sorted) {
        err = gb_key_index_read_sorted(&m->source, &range, note_found, &f);
    } else {
        gb_key_index_read(&m->source, &range, note_found, &f);
    }
    gb_epoch_exit(section);
    size_t period = range.group.len > 0 ? KEY_COUNT : GROUP_KEY_COUNT;
    for (size_t i = 0; i < KEY_COUNT; i++) {
        bool is_wanted = err == GB_OK && i >= first &&
                         i % period / spans[digits] == sample % period / spans[digits];
        bool has_stayed = phases[i] % 2 == 1 && phases[i] == m->phases[i];
        GB_ASSERT(f.has[i] == (is_wanted && has_stayed) || (is_wanted && !has_stayed && !is_quiet));
    }
    return err;
}

GB_TEST(key_index, ranges_match_the_model_also_without_memory)
{
    model m;
    model_init(t, &m, t->allocator);
    for (size_t step = 0; step < (size_t)12 * KEY_COUNT;) {
        bool is_short = gb_rng_below(&t->rng, 4) == 0;
        if (is_short) {
            gb_failing_allocator_exhaust(&t->counted, gb_rng_below(&t->rng, 120));
            t->counted.fails_onwards = gb_rng_below(&t->rng, 2) == 0;
        }
        for (size_t end = step + gb_rng_below(&t->rng, 80); step < end; step++) {
            model_step(&m, &t->rng, step);
        }
        gb_err err = model_check(&m, &t->rng, gb_rng_below(&t->rng, 2) == 0, true);
        expect_true(err == GB_OK || (is_short && err == GB_ENOMEM));
        gb_failing_allocator_relax(&t->counted);
    }
    model_deinit(&m);
}

static void *read_until_over(void *user)
{
    model *m = user;
    while (!m->is_over) {
        gb_rng rng;
        gb_rng_init(&rng, m->records[0]->hash + m->read_count++);
        gb_err err = model_check(m, &rng, true, false);
        GB_ASSERT(err == GB_OK);
        (void)sched_yield();
    }
    return NULL;
}

GB_TEST(key_index, concurrent_readers_miss_no_key_that_stays)
{
    model m;
    model_init(t, &m, gb_allocator_default());
    uint32_t read_count_due = 0;
    pthread_t readers[3];
    for (size_t i = 0; i < 3; i++) {
        expect_int(pthread_create(&readers[i], NULL, read_until_over, &m), 0);
    }
    for (size_t step = 0; step < (size_t)12 * KEY_COUNT; step++) {
        /* A writer that ran ahead would overflow every log, and none would be applied. */
        while (step % 200 == 0 && m.read_count < read_count_due) {
            (void)sched_yield();
        }
        read_count_due = step % 200 == 0 ? m.read_count + 1 : read_count_due;
        model_step(&m, &t->rng, step);
    }
    m.is_over = true;
    for (size_t i = 0; i < 3; i++) {
        expect_int(pthread_join(readers[i], NULL), 0);
    }
    expect_ok(model_check(&m, &t->rng, true, true));
    model_deinit(&m);
}

/* Returns how many records the read touched. */
static size_t read_ten(gb_test *t, model *m, gb_key_range range, size_t count_max)
{
    found f = {.is_sorted = true, .count_max = count_max};
    touched_count = 0;
    expect_ok(gb_key_index_read_sorted(&m->source, &range, note_found, &f));
    expect_uint(f.count, 10);
    return touched_count;
}

GB_TEST(key_index, a_read_costs_its_range_while_the_table_grows)
{
    model m;
    model_init(t, &m, t->allocator);
    const gb_key_range range = {.group = gb_slice_from_str("a"), .prefix = gb_slice_from_str("01")};
    for (size_t i = 0; i < KEY_COUNT; i++) {
        model_put(&m, i, true);
        if (i >= 300 && i % 100 == 0) {
            expect_true(read_ten(t, &m, range, 0) < 20 || i == 300);
        }
    }
    expect_true(read_ten(t, &m, (gb_key_range){.after = gb_key_name_of(m.records[1500])}, 10) < 80);
    model_deinit(&m);
}

GB_TEST(key_index, only_a_large_table_that_is_read_takes_memory)
{
    model m;
    model_init(t, &m, t->allocator);
    for (size_t i = 0; i < 100; i++) {
        model_put(&m, i, true);
    }
    uint64_t allocation_count = t->counted.count;
    (void)read_ten(t, &m, (gb_key_range){0}, 10);
    expect_uint(t->counted.count, allocation_count);
    for (size_t i = 0; i < 2000; i++) {
        model_put(&m, i, true);
    }
    uint64_t size = t->counted.bytes;
    (void)read_ten(t, &m, (gb_key_range){0}, 10);
    expect_true(t->counted.bytes > size && t->counted.bytes < size + UINT64_C(2000) * 10);
    for (size_t i = 0; i < 1000; i++) {
        model_put(&m, 0, i % 2 == 1);
    }
    expect_uint(t->counted.bytes, size);
    model_deinit(&m);
}
