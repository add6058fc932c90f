/* SPDX-License-Identifier: Apache-2.0 */
/* costs.c: pieces of the library's work whose cost is exact: the same in each run, with no clock,
 * thread or chance.
 *
 *   costs            names the scenarios
 *   costs SCENARIO   runs one; prints its allocations, and its bytes on the wire if there are any
 *
 * scripts/costs runs it under callgrind, which counts the instructions of `measured` alone. */
#include "pair.h"

#include "platform/assert.h"
#include "state/map.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MILLISECOND UINT64_C(1000)
#define SECOND UINT64_C(1000000)
#define KEY_SIZE 32
#define VALUE_SIZE 64
#define MESSAGE_SIZE_MAX ((size_t)64 << 10)
#define MESSAGE_KEYS 700u /* more than one message holds, less than two */
#define PARTICIPANTS 1000u
#define SYNC_KEYS 10000u

/* What scenarios work on. The pair's allocator counts for everything here. */
typedef struct bench {
    bench_pair pair;
    gb_map *maps[2]; /* the first owns keys, the second hears of them */
    gb_participant *owners[2];
    gb_out out; /* one message */
    gb_deltas deltas;
    uint64_t sum; /* what is read is used */
} bench;

static gb_slice payload_of(const gb_out *out)
{
    return gb_slice_make(out->base + GB_FRAME_HEADER_SIZE, out->len - GB_FRAME_HEADER_SIZE);
}

/* ---- Digests --------------------------------------------------------------------------------- */

static void encode_digest(bench *b)
{
    gb_digest_writer writer;
    gb_digest_begin(&writer, &b->out, GB_FRAME_SYN, 1, 1);
    for (uint32_t i = 0; i < PARTICIPANTS;) {
        gb_digest_entry batch[GB_DIGEST_BATCH_COUNT];
        uint32_t filled = 0;
        for (; filled < GB_DIGEST_BATCH_COUNT && i < PARTICIPANTS; i++) {
            batch[filled++] =
                (gb_digest_entry){.index = i,
                                  .lane_mask = 1u << GB_LANE_MEMBERSHIP | 1u << GB_LANE_USER,
                                  .version = {[GB_LANE_MEMBERSHIP] = 3, [GB_LANE_USER] = i}};
        }
        gb_digest_put_entries(&writer, batch, filled);
    }
    GB_ASSERT(gb_digest_end(&writer) == GB_OK);
}

static void decode_digest(bench *b)
{
    gb_digest digest;
    gb_digest_entry entry;
    GB_ASSERT(gb_digest_decode(payload_of(&b->out), &digest) == GB_OK);
    while (gb_digest_entry_next(&digest.entries, &entry)) {
        b->sum += entry.version[GB_LANE_USER];
    }
}

/* ---- Deltas ---------------------------------------------------------------------------------- */

/* Sets keys of 32 bytes to values of 64, by the map or by an engine. */
static void set_keys(bench *b, gb_engine *engine, uint32_t count)
{
    uint8_t value[VALUE_SIZE] = {0};
    char name[KEY_SIZE + 1];
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(name, sizeof name, "%0*" PRIu32, KEY_SIZE, i);
        gb_slice group = gb_slice_from_str("costs");
        gb_slice key = gb_slice_make(name, KEY_SIZE);
        gb_slice bytes = gb_slice_make(value, sizeof value);
        gb_err err = engine != NULL ? gb_engine_set(engine, b->pair.now, GB_LANE_USER, group, key,
                                                    GB_VALUE_BYTES, bytes, 0)
                                    : gb_map_set(b->maps[0], b->owners[0], GB_LANE_USER, group, key,
                                                 GB_VALUE_BYTES, bytes, 0, b->pair.now);
        GB_ASSERT(err == GB_OK);
    }
}

static void prepare_keys(bench *b)
{
    gb_map_options options = {.allocator = &b->pair.allocator,
                              .participant_count_max = 8,
                              .key_count_max = MESSAGE_KEYS,
                              .value_size_max = VALUE_SIZE,
                              .key_size_max = KEY_SIZE,
                              .tombstone_grace_us = 3600 * SECOND,
                              .hash_seed = 1};
    for (int i = 0; i < 2; i++) {
        GB_ASSERT(gb_map_open(&options, &b->maps[i]) == GB_OK);
        GB_ASSERT(gb_map_add(b->maps[i], gb_slice_from_str("owner"), 1, &b->owners[i]) == GB_OK);
    }
    gb_map_set_self(b->maps[0], b->owners[0]);
    set_keys(b, NULL, MESSAGE_KEYS);
}

/* The first message with what the second map does not know. */
static void encode_deltas(bench *b)
{
    gb_selection selection = {.from = gb_map_version(b->owners[1], GB_LANE_USER)};
    GB_ASSERT(gb_map_select(b->maps[0], b->owners[0], GB_LANE_USER, 1, MESSAGE_SIZE_MAX, &selection,
                            &b->out) == GB_OK);
}

static void decode_deltas(bench *b)
{
    GB_ASSERT(gb_deltas_decode(payload_of(&b->out), &b->deltas) == GB_OK);
    gb_list_cursor cursor = b->deltas.entries;
    gb_delta delta;
    while (gb_delta_next(&cursor, &delta)) {
        b->sum += delta.version;
    }
}

static void apply_deltas(bench *b)
{
    gb_apply_result result;
    GB_ASSERT(gb_map_apply(b->maps[1], b->owners[1], &b->deltas, b->pair.now, &result) == GB_OK);
}

static void prepare_message(bench *b)
{
    prepare_keys(b);
    encode_deltas(b);
}

static void next_message(bench *b)
{
    gb_out_clear(&b->out);
    encode_deltas(b);
    decode_deltas(b);
}

static void prepare_new(bench *b)
{
    prepare_keys(b);
    next_message(b);
}

/* All keys are known, and were set again since. */
static void prepare_known(bench *b)
{
    prepare_new(b);
    apply_deltas(b);
    next_message(b);
    apply_deltas(b);
    set_keys(b, NULL, MESSAGE_KEYS);
    next_message(b);
}

/* ---- Engines --------------------------------------------------------------------------------- */

/* Time passes until just before the two exchange heartbeats; a twin of theirs shows when that is.
 */
static void prepare_heartbeat(bench *b)
{
    bench_pair twin;
    GB_ASSERT(bench_pair_open(&twin, 1, false));
    twin.frame_count = 0;
    while (twin.frame_count == 0) {
        bench_pair_pass(&twin, MILLISECOND);
    }
    bench_pair_pass(&b->pair, twin.now - MILLISECOND - b->pair.now);
    b->pair.frame_count = 0;
    bench_pair_close(&twin);
}

static void exchange_heartbeats(bench *b)
{
    bench_pair_pass(&b->pair, MILLISECOND);
    GB_ASSERT(b->pair.frame_count == 2);
}

static void set_and_push(bench *b)
{
    set_keys(b, b->pair.engines[1], 1);
    bench_pair_settle(&b->pair);
}

/* The two lose sight of each other, and one gets keys. */
static void prepare_sync(bench *b)
{
    for (int i = 0; i < 2; i++) {
        gb_engine_closed(b->pair.engines[i], b->pair.now, b->pair.links[i], GB_CLOSE_RESET,
                         gb_slice_make(NULL, 0));
        b->pair.links[i] = 0;
    }
    set_keys(b, b->pair.engines[0], SYNC_KEYS);
}

static void sync_keys(bench *b)
{
    bench_pair_agree(&b->pair);
}

/* One has many keys that the other lacks and has not asked for. */
static void prepare_burst(bench *b)
{
    gb_engine *engine = b->pair.engines[1];
    gb_engine_configure(engine, b->pair.now, &(gb_engine_settings){.is_push_disabled = true});
    set_keys(b, engine, SYNC_KEYS);
    gb_engine_configure(engine, b->pair.now, &(gb_engine_settings){0});
}

static void set_burst(bench *b)
{
    set_keys(b, b->pair.engines[1], MESSAGE_KEYS);
}

/* ---- All of them ----------------------------------------------------------------------------- */

typedef struct scenario {
    const char *name;
    void (*prepare)(bench *b); /* not measured; may be NULL */
    void (*run)(bench *b);
} scenario;

static const scenario scenarios[] = {
    {"digest_encode", NULL, encode_digest},
    {"digest_decode", encode_digest, decode_digest},
    {"delta_encode", prepare_keys, encode_deltas},
    {"delta_decode", prepare_message, decode_deltas},
    {"delta_apply_new", prepare_new, apply_deltas},
    {"delta_apply_known", prepare_known, apply_deltas},
    {"heartbeat_exchange", prepare_heartbeat, exchange_heartbeats},
    {"set_and_push", set_and_push, set_and_push},
    {"sync_10000_keys", prepare_sync, sync_keys},
    {"burst_beside_slow_peer", prepare_burst, set_burst},
};
#define SCENARIO_COUNT (sizeof scenarios / sizeof scenarios[0])

/* callgrind counts from here to its return. */
__attribute__((noinline)) static void measured(const scenario *s, bench *b)
{
    s->run(b);
}

static uint64_t bytes_written(const bench *b)
{
    uint64_t count = b->out.len;
    for (int i = 0; i < 2; i++) {
        gb_engine_stats stats;
        gb_engine_read_stats(b->pair.engines[i], &stats);
        count += stats.bytes_received;
    }
    return count;
}

static bool run(const scenario *s)
{
    bench b = {0};
    bool is_open = bench_pair_open(&b.pair, 1, false);
    if (is_open) {
        gb_out_init(&b.out, &b.pair.allocator);
        if (s->prepare != NULL) {
            s->prepare(&b);
        }
        uint64_t allocation_count = b.pair.allocation_count;
        uint64_t byte_count = bytes_written(&b);
        measured(s, &b);
        allocation_count = b.pair.allocation_count - allocation_count;
        byte_count = bytes_written(&b) - byte_count;
        printf("%s allocations %" PRIu64 "\n", s->name, allocation_count);
        if (byte_count > 0) {
            printf("%s bytes %" PRIu64 "\n", s->name, byte_count);
        }
        is_open = !b.pair.has_failed;
        gb_map_close(b.maps[0]);
        gb_map_close(b.maps[1]);
        gb_out_deinit(&b.out);
    }
    bench_pair_close(&b.pair);
    return is_open;
}

int main(int argc, char **argv)
{
    for (size_t i = 0; i < SCENARIO_COUNT; i++) {
        if (argc < 2) {
            puts(scenarios[i].name);
        } else if (strcmp(argv[1], scenarios[i].name) == 0) {
            return run(&scenarios[i]) ? 0 : 1;
        }
    }
    return argc < 2 ? 0 : 64;
}
