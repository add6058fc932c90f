/* SPDX-License-Identifier: Apache-2.0 */
/* test_compact.c: compaction in place, on a disk that fails or loses power at each step. */
#include "platform/rng.h"
#include "support/gb_test.h"
#include "store/compact.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { KEY_COUNT = 6, SECTOR_SIZE = 512, LARGE = 70000 };

/* What was synced, and what the node has now. */
typedef struct history {
    gb_test *t;
    gb_buf journal;
    gb_record *synced[KEY_COUNT]; /* NULL: never set, or the deletion was synced */
    bool is_deleted[KEY_COUNT];   /* only in memory */
    bool states_length;           /* false: as releases up to 0.3 write it */
    gb_rng rng;
} history;

typedef struct disk {
    history *history;
    gb_journal_file file;
    gb_buf cache;  /* what the process sees */
    gb_buf stable; /* as of the latest sync */
    bool checks_crashes;
    unsigned steps;
    unsigned failing_step; /* 0: none */
    unsigned deletion_steps;
} disk;

static const char *const keys[KEY_COUNT] = {"a", "bb", "ccc",
                                            "d", "e",  "a-key-longer-than-a-seal-or-a-small-gap"};

static void history_open(history *h, gb_test *t, uint64_t seed)
{
    *h = (history){.t = t};
    gb_rng_init(&h->rng, seed);
    gb_buf_init(&h->journal, t->allocator, GB_MIB);
    gb_journal_append_header(&h->journal, GB_JOURNAL_OWN);
}

static void history_close(history *h)
{
    for (size_t i = 0; i < KEY_COUNT; i++) {
        gb_record_release(h->t->allocator, h->synced[i]);
    }
    gb_buf_deinit(&h->journal);
}

static gb_record *make_record(history *h, size_t key, size_t size)
{
    gb_test *t = h->t;
    static uint8_t value[3 * LARGE];
    for (size_t i = 0; i < size; i++) {
        value[i] = (uint8_t)gb_rng_u64(&h->rng);
    }
    const gb_delta delta = {.type = GB_VALUE_BYTES,
                            .group = gb_slice_from_str("g"),
                            .key = gb_slice_from_str(keys[key]),
                            .value = gb_slice_make(value, size)};
    gb_record *record;
    expect_ok(gb_record_open(t->allocator, &delta, &record));
    return record;
}

static void set_synced(history *h, size_t key, size_t size)
{
    gb_record_release(h->t->allocator, h->synced[key]);
    h->synced[key] = make_record(h, key, size);
    gb_journal_append_set(&h->journal, h->synced[key], 0);
    gb_journal_append_seal(&h->journal, h->journal.len);
}

static void delete_synced(history *h, size_t key)
{
    gb_record_release(h->t->allocator, h->synced[key]);
    h->synced[key] = NULL;
    gb_journal_append_delete(&h->journal, gb_slice_from_str("g"), gb_slice_from_str(keys[key]));
}

static void load(gb_test *t, const gb_buf *bytes, gb_journal_content *content)
{
    FILE *file = fmemopen(bytes->base, bytes->len, "rb");
    expect_not_null(file);
    gb_err err = gb_journal_load(t->allocator, file, GB_JOURNAL_OWN, 0, content, NULL);
    (void)fclose(file);
    expect_ok(err);
    expect_uint(content->torn_size, 0);
    expect_uint(content->size, bytes->len);
    expect_true(content->stated_size <= bytes->len);
}

/* Each key has its synced value. Only a key that was deleted since may be missing. */
static void expect_synced(const history *h, const gb_journal_content *content)
{
    gb_test *t = h->t;
    for (size_t key = 0; key < KEY_COUNT; key++) {
        const gb_record *found = NULL;
        for (size_t i = 0; i < content->count; i++) {
            const gb_record *record = content->deltas[i].record;
            found = gb_slice_equal(gb_record_key(record), gb_slice_from_str(keys[key])) ? record
                                                                                        : found;
        }
        if (found == NULL) {
            expect_true(h->synced[key] == NULL || h->is_deleted[key]);
        } else {
            expect_not_null(h->synced[key]);
            expect_true(gb_slice_equal(gb_record_value(found), gb_record_value(h->synced[key])));
        }
    }
}

static void copy(gb_buf *to, const gb_buf *from)
{
    gb_buf_truncate(to, 0);
    gb_buf_append_slice(to, gb_buf_slice(from));
}

static void check_crashes(disk *d);

static bool step_fails(disk *d)
{
    return ++d->steps == d->failing_step;
}

static int disk_read(void *user, uint64_t at, uint8_t *out, size_t size)
{
    disk *d = user;
    gb_test *t = d->history->t;
    expect_true(at + size <= d->cache.len);
    memcpy(out, d->cache.base + at, size);
    return step_fails(d) ? -EIO : 0;
}

static int disk_write(void *user, uint64_t at, gb_slice bytes)
{
    disk *d = user;
    gb_test *t = d->history->t;
    expect_true(at + bytes.len <= d->cache.len); /* the disk is full */
    bool fails = step_fails(d);
    /* A write that fails ends early, but not inside the header's sector. */
    bool is_header = at == 0 || (at == GB_JOURNAL_HEADER_SIZE && d->history->states_length);
    memcpy(d->cache.base + at, bytes.base, !fails ? bytes.len : is_header ? 0 : bytes.len / 2);
    gb_journal_gap gap;
    d->deletion_steps +=
        gb_journal_decode_gap(d->cache.base, d->cache.len, &gap) && gap.has_deletion;
    if (fails || d->checks_crashes) {
        check_crashes(d);
    }
    return fails ? -ENOSPC : 0;
}

static int disk_truncate(void *user, uint64_t size)
{
    disk *d = user;
    if (step_fails(d)) {
        return -EIO;
    }
    gb_buf_truncate(&d->cache, (size_t)size);
    if (d->checks_crashes) {
        check_crashes(d);
    }
    return 0;
}

static int disk_sync(void *user)
{
    disk *d = user;
    if (step_fails(d)) {
        return -EIO;
    }
    copy(&d->stable, &d->cache);
    return 0;
}

static void disk_open(disk *d, history *h, const gb_buf *bytes)
{
    *d = (disk){
        .history = h,
        .file = {disk_read, disk_write, disk_truncate, disk_sync, d, bytes->len, GB_JOURNAL_OWN}};
    gb_buf_init(&d->cache, h->t->allocator, GB_MIB);
    gb_buf_init(&d->stable, h->t->allocator, GB_MIB);
    copy(&d->cache, bytes);
    copy(&d->stable, bytes);
}

static void disk_close(disk *d)
{
    gb_buf_deinit(&d->cache);
    gb_buf_deinit(&d->stable);
}

/* Does what a node does that starts with these bytes. */
static void restart(history *h, const gb_buf *bytes)
{
    gb_test *t = h->t;
    disk d;
    disk_open(&d, h, bytes);
    expect_int(gb_compact_recover(t->allocator, &d.file), 0);
    gb_journal_content first;
    load(t, &d.cache, &first);
    expect_synced(h, &first);
    bool has_gap = first.has_gap;
    if (has_gap) {
        expect_int(gb_compact(t->allocator, &d.file, first.deltas, first.count, &has_gap), 0);
        gb_journal_content second;
        load(t, &d.stable, &second);
        expect_synced(h, &second);
        expect_false(has_gap || second.has_gap);
        expect_uint(second.count, first.count);
        gb_journal_content_deinit(t->allocator, &second);
    }
    gb_journal_content_deinit(t->allocator, &first);
    disk_close(&d);
}

/* A kill keeps all writes. A power loss keeps any of the sectors that were written since the sync.
 */
static void check_crashes(disk *d)
{
    enum { HEADER_ONLY, ALL_BUT_HEADER, SOME, KIND_COUNT };
    history *h = d->history;
    restart(h, &d->cache);
    gb_buf image;
    gb_buf_init(&image, h->t->allocator, GB_MIB);
    for (int kind = 0; kind < KIND_COUNT; kind++) {
        copy(&image, &d->stable);
        for (size_t at = 0; at < d->cache.len; at += SECTOR_SIZE) {
            size_t left = d->cache.len - at;
            if (kind == SOME ? gb_rng_below(&h->rng, 2) == 0 : (at == 0) == (kind == HEADER_ONLY)) {
                memcpy(image.base + at, d->cache.base + at,
                       left < SECTOR_SIZE ? left : SECTOR_SIZE);
            }
        }
        gb_buf_truncate(&image, kind == ALL_BUT_HEADER ? d->cache.len : image.len);
        restart(h, &image);
    }
    gb_buf_deinit(&image);
}

typedef struct outcome {
    size_t size;
    size_t live_size;
    unsigned steps;
    unsigned deletion_steps;
} outcome;

/* Compacts once, or twice if `failing_step` makes the first attempt fail. */
static outcome compact(history *h, unsigned failing_step)
{
    gb_test *t = h->t;
    gb_journal_delta values[KEY_COUNT];
    size_t count = 0;
    for (size_t key = 0; key < KEY_COUNT; key++) {
        if (h->synced[key] != NULL && !h->is_deleted[key]) {
            values[count++] = (gb_journal_delta){h->synced[key], 0};
        }
    }
    disk d;
    disk_open(&d, h, &h->journal);
    d.failing_step = failing_step;
    d.checks_crashes = failing_step == 0;
    bool has_gap = false;
    if (failing_step != 0) {
        expect_true(gb_compact(t->allocator, &d.file, values, count, &has_gap) < 0);
        /* Without the flag, the store would append. */
        expect_true(has_gap || gb_slice_equal(gb_buf_slice(&d.cache), gb_buf_slice(&h->journal)));
    }
    expect_int(gb_compact(t->allocator, &d.file, values, count, &has_gap), 0);
    expect_false(has_gap);
    expect_uint(d.file.size, d.stable.len);
    expect_bytes(d.stable.base, h->journal.base, GB_JOURNAL_HEADER_SIZE);
    gb_journal_content content;
    load(t, &d.stable, &content);
    expect_synced(h, &content);
    expect_uint(content.stated_size, h->states_length ? d.stable.len : 0);
    outcome result = {d.stable.len, (size_t)content.live_size, d.steps, d.deletion_steps};
    gb_journal_content_deinit(t->allocator, &content);
    disk_close(&d);
    return result;
}

static outcome compact_with_every_fault(history *h)
{
    outcome result = compact(h, 0);
    for (unsigned step = 1; step <= result.steps; step++) {
        (void)compact(h, step);
    }
    return result;
}

GB_TEST(compact, random_journals_keep_what_was_synced_at_every_step)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        history h;
        history_open(&h, t, seed);
        set_synced(&h, 0, 20);
        for (int i = 0; i < 14; i++) {
            size_t key = (size_t)gb_rng_below(&h.rng, KEY_COUNT);
            if (gb_rng_below(&h.rng, 4) == 0) {
                delete_synced(&h, key);
            } else {
                set_synced(&h, key, (size_t)gb_rng_below(&h.rng, 700));
            }
        }
        h.is_deleted[0] = h.is_deleted[gb_rng_below(&h.rng, KEY_COUNT)] = true;
        outcome result = compact_with_every_fault(&h);
        expect_uint(result.size, GB_JOURNAL_HEADER_SIZE + result.live_size);
        history_close(&h);
    }
}

GB_TEST(compact, the_file_is_never_shorter_than_it_states)
{
    for (int i = 0; i < 2; i++) {
        history h;
        history_open(&h, t, 1);
        h.states_length = true;
        gb_journal_append_seal(&h.journal, h.journal.len);
        set_synced(&h, 0, i == 0 ? 700 : LARGE);
        set_synced(&h, 1, 900);
        set_synced(&h, 0, 1);
        gb_journal_encode_length(h.journal.base + GB_JOURNAL_HEADER_SIZE, h.journal.len);
        outcome result = compact_with_every_fault(&h);
        expect_uint(result.size, GB_JOURNAL_EMPTY_SIZE + result.live_size);
        history_close(&h);
    }
}

GB_TEST(compact, an_older_value_before_the_gap_does_not_come_back)
{
    history h;
    history_open(&h, t, 1);
    set_synced(&h, 0, 1);
    set_synced(&h, 1, 1);
    set_synced(&h, 5, 1);
    set_synced(&h, 2, 300);
    set_synced(&h, 5, LARGE);
    set_synced(&h, 3, LARGE + 999); /* larger than the gap */
    set_synced(&h, 1, 50);
    delete_synced(&h, 0);
    h.is_deleted[1] = h.is_deleted[5] = true;
    outcome result = compact_with_every_fault(&h);
    expect_true(result.deletion_steps > 0);
    expect_uint(result.live_size,
                gb_journal_entry_size(h.synced[2]) + gb_journal_entry_size(h.synced[3]));
    expect_true(result.size < result.live_size + 600);
    history_close(&h);
}

GB_TEST(compact, a_few_bytes_are_not_worth_moving_a_large_journal)
{
    history h;
    history_open(&h, t, 1);
    set_synced(&h, 0, 1);
    set_synced(&h, 0, 1);
    set_synced(&h, 1, (size_t)3 * LARGE);
    expect_uint(compact(&h, 0).size, h.journal.len);
    history_close(&h);
}

GB_TEST(compact, damage_in_a_journal_with_a_gap_is_refused)
{
    history h;
    history_open(&h, t, 1);
    set_synced(&h, 0, 10);
    gb_buf_truncate(&h.journal, h.journal.len - GB_JOURNAL_ENTRY_FIXED_SIZE);
    gb_journal_encode_header(h.journal.base, GB_JOURNAL_OWN,
                             &(gb_journal_gap){.start = 20, .end = 21});
    FILE *file = fmemopen(h.journal.base, h.journal.len, "rb");
    expect_not_null(file);
    gb_journal_content content;
    expect_err(gb_journal_load(t->allocator, file, GB_JOURNAL_OWN, 0, &content, NULL), GB_ESTORE);
    (void)fclose(file);
    gb_journal_content_deinit(t->allocator, &content);
    history_close(&h);
}

GB_TEST(compact, the_inventory_finds_exactly_the_changes_that_the_journal_lacks)
{
    history h;
    history_open(&h, t, 1);
    for (size_t key = 0; key < 4; key++) {
        set_synced(&h, key, 10);
    }
    delete_synced(&h, 3);
    /* Key 0 is unchanged, 1 has other bytes, 2 was deleted, and 4 is new. */
    const gb_journal_delta values[] = {
        {h.synced[0], 0}, {make_record(&h, 1, 10), 0}, {make_record(&h, 4, 10), 0}};
    disk d;
    disk_open(&d, &h, &h.journal);
    gb_inventory inventory;
    expect_int(gb_inventory_take(&inventory, t->allocator, &d.file, values, 3), 0);
    gb_buf missing;
    gb_buf expected;
    gb_buf_init(&missing, t->allocator, GB_MIB);
    gb_buf_init(&expected, t->allocator, GB_MIB);
    expect_int(gb_inventory_add_missing(&inventory, &missing), 0);
    gb_journal_append_delete(&expected, gb_slice_from_str("g"), gb_slice_from_str(keys[2]));
    for (size_t i = 1; i < 3; i++) {
        gb_journal_append_set(&expected, values[i].record, 0);
        gb_record_release(t->allocator, values[i].record);
    }
    expect_slice(gb_buf_slice(&missing), gb_buf_slice(&expected));
    gb_buf_deinit(&missing);
    gb_buf_deinit(&expected);
    gb_inventory_deinit(&inventory);
    disk_close(&d);
    history_close(&h);
}
