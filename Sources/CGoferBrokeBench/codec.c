/* SPDX-License-Identifier: Apache-2.0 */
/* codec.c: the loops that each message goes through, alone. */
#include "goferbroke_bench.h"
#include "pair.h"
#include "rounds.h"

#include "platform/assert.h"
#include "platform/limits.h"
#include "state/map.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEY_SIZE 32
#define VALUE_SIZE 64
#define CHUNK_SIZE ((size_t)64 << 10)
#define HEARTBEATS 1000u
#define APPLY_ROUNDS 8
/* Messages that are applied to one map: some 50,000 keys, more than a cache holds. */
#define MESSAGES 90u
#define REPEATED_SETS 1000u

static gb_slice payload_of(const gb_out *out)
{
    return gb_slice_make(out->base + GB_FRAME_HEADER_SIZE, out->len - GB_FRAME_HEADER_SIZE);
}

/* ---- Digests --------------------------------------------------------------------------------- */

typedef struct digest_ctx {
    gb_out out;
    uint32_t entry_count;
    uint64_t sum; /* what is read is used */
} digest_ctx;

static void encode_digest(void *user)
{
    digest_ctx *ctx = user;
    gb_digest_writer writer;
    gb_out_clear(&ctx->out);
    gb_digest_begin(&writer, &ctx->out, GB_FRAME_SYN, 1, 1);
    /* In batches, as the engine has them. */
    for (uint32_t i = 0, count = ctx->entry_count; i < count;) {
        gb_digest_entry batch[GB_DIGEST_BATCH_COUNT];
        uint32_t filled = 0;
        for (; filled < GB_DIGEST_BATCH_COUNT && i < count; i++) {
            batch[filled++] = (gb_digest_entry){
                .index = i, .lane_mask = 1u << GB_LANE_USER, .version[GB_LANE_USER] = 100};
        }
        gb_digest_put_entries(&writer, batch, filled);
    }
    GB_ASSERT(gb_digest_end(&writer) == GB_OK);
}

static void decode_digest(void *user)
{
    digest_ctx *ctx = user;
    gb_digest digest;
    gb_digest_entry entry;
    GB_ASSERT(gb_digest_decode(payload_of(&ctx->out), &digest) == GB_OK);
    while (gb_digest_entry_next(&digest.entries, &entry)) {
        ctx->sum += entry.version[GB_LANE_USER];
    }
}

static void measure_digests(uint32_t participant_count, gb_bench_codec *result)
{
    digest_ctx ctx = {.entry_count = participant_count};
    gb_out_init(&ctx.out, NULL);
    result->digest_encode_ns_per_entry = bench_fastest_ns(encode_digest, &ctx) / participant_count;
    result->digest_decode_ns_per_entry = bench_fastest_ns(decode_digest, &ctx) / participant_count;
    gb_out_deinit(&ctx.out);
}

/* Of the exchange after `count` participants, `step` apart, have gone on to `version`. */
static void measure_change(bench_pair *pair, uint32_t count, uint32_t step, uint64_t version,
                           uint32_t *bytes, double *bytes_per_entry)
{
    pair->digest_bytes = 0;
    bench_pair_change(pair, count, step, version);
    bench_pair_agree(pair);
    *bytes = (uint32_t)pair->digest_bytes;

    digest_ctx empty = {.entry_count = 0};
    gb_out_init(&empty.out, NULL);
    encode_digest(&empty);
    *bytes_per_entry =
        (double)(pair->first_digest_bytes - empty.out.len) / pair->first_digest_count;
    gb_out_deinit(&empty.out);
}

static bool measure_exchange(uint32_t participant_count, uint32_t changed_count,
                             gb_bench_codec *result)
{
    bench_pair pair;
    bool is_open = bench_pair_open(&pair, participant_count, true);
    if (is_open) {
        pair.heartbeat_bytes = 0;
        pair.frame_count = 0;
        while (pair.frame_count < 2) {
            bench_pair_pass(&pair, 1000);
        }
        result->digest_quiet_bytes = (uint32_t)pair.heartbeat_bytes;
        measure_change(&pair, changed_count, 1, 2, &result->digest_exchange_bytes,
                       &result->digest_bytes_per_entry);

        const uint64_t late_version = 200; /* two bytes, as up to 16,383 */
        uint32_t step = participant_count / changed_count;
        for (uint64_t version = 2; version < late_version; version++) {
            bench_pair_change(&pair, changed_count, step, version);
        }
        bench_pair_agree(&pair);
        bench_pair_pass(&pair, BENCH_PAIR_REST);
        measure_change(&pair, changed_count, step, late_version,
                       &result->digest_exchange_bytes_scattered,
                       &result->digest_bytes_per_entry_scattered);
        is_open = !pair.has_failed;
    }
    bench_pair_close(&pair);
    return is_open;
}

/* ---- Deltas ---------------------------------------------------------------------------------- */

typedef struct delta_ctx {
    gb_out out;
    uint64_t from; /* version before the first */
    uint32_t count;
    uint64_t sum;
    char keys[CHUNK_SIZE / (KEY_SIZE + VALUE_SIZE)][KEY_SIZE + 1];
} delta_ctx;

static void delta_ctx_init(delta_ctx *ctx, uint64_t key_from)
{
    gb_out_init(&ctx->out, NULL);
    for (size_t i = 0; i < sizeof ctx->keys / sizeof ctx->keys[0]; i++) {
        (void)snprintf(ctx->keys[i], sizeof ctx->keys[i], "%032llu",
                       (unsigned long long)(key_from + i));
    }
}

static void encode_deltas(void *user)
{
    delta_ctx *ctx = user;
    uint8_t value[VALUE_SIZE];
    memset(value, 'v', sizeof value);
    gb_delta delta = {.version = ctx->from,
                      .type = GB_VALUE_BYTES,
                      .group = gb_slice_from_str("bench"),
                      .value = gb_slice_make(value, sizeof value)};
    gb_deltas_writer writer;
    gb_out_clear(&ctx->out);
    gb_deltas_begin(&writer, &ctx->out, 1, GB_LANE_USER, ctx->from, 0, CHUNK_SIZE);
    ctx->count = 0;
    do {
        delta.version++;
        delta.key = gb_slice_make(ctx->keys[ctx->count++], KEY_SIZE);
    } while (gb_deltas_try_add(&writer, &delta));
    ctx->count--;
    uint64_t to = ctx->from + ctx->count;
    GB_ASSERT(gb_deltas_end(&writer, to, to, 0) == GB_OK);
}

static void decode_deltas(void *user)
{
    delta_ctx *ctx = user;
    gb_deltas deltas;
    gb_delta delta;
    GB_ASSERT(gb_deltas_decode(payload_of(&ctx->out), &deltas) == GB_OK);
    while (gb_delta_next(&deltas.entries, &delta)) {
        ctx->sum += delta.version;
    }
}

typedef struct copy_ctx {
    const gb_out *message;
    uint8_t copy[CHUNK_SIZE];
} copy_ctx;

static void copy_message(void *user)
{
    copy_ctx *ctx = user;
    memcpy(ctx->copy, ctx->message->base, ctx->message->len);
}

static void measure_deltas(gb_bench_codec *result)
{
    delta_ctx ctx = {0};
    copy_ctx copying = {.message = &ctx.out};
    delta_ctx_init(&ctx, 0);
    result->delta_encode_ns_per_kv = bench_fastest_ns(encode_deltas, &ctx) / ctx.count;
    result->delta_decode_ns_per_kv = bench_fastest_ns(decode_deltas, &ctx) / ctx.count;
    GB_ASSERT(ctx.out.len <= sizeof copying.copy);
    result->memcpy_gb_s = (double)ctx.out.len / bench_fastest_ns(copy_message, &copying);
    result->delta_bytes_per_kv = (double)ctx.out.len / ctx.count;
    gb_out_deinit(&ctx.out);
}

/* Applies all messages, whose versions grow by what they hold each time; nanoseconds a delta. */
static bool apply_all(gb_map *map, gb_participant *participant, delta_ctx *messages,
                      double *ns_per_kv)
{
    uint64_t elapsed = 0;
    uint64_t count = 0;
    uint64_t version = gb_map_version(participant, GB_LANE_USER);
    for (uint32_t i = 0; i < MESSAGES; i++) {
        gb_deltas deltas;
        gb_apply_result applied;
        messages[i].from = version;
        encode_deltas(&messages[i]);
        GB_ASSERT(gb_deltas_decode(payload_of(&messages[i].out), &deltas) == GB_OK);
        uint64_t begin = bench_clock_ns();
        gb_err err = gb_map_apply(map, participant, &deltas, 1, &applied);
        elapsed += bench_clock_ns() - begin;
        if (err != GB_OK) {
            return false;
        }
        version = deltas.to;
        count += messages[i].count;
    }
    *ns_per_kv = (double)elapsed / (double)count;
    return true;
}

static bool apply_round(delta_ctx *messages, double *fresh, double *known)
{
    gb_map_options options = {.participant_count_max = 8,
                              .key_count_max = 1000000,
                              .value_size_max = 1 << 20,
                              .key_size_max = 1024,
                              .tombstone_grace_us = 3600000000,
                              .hash_seed = 1};
    gb_map *map = NULL;
    gb_participant *participant = NULL;
    bool is_done = gb_map_open(&options, &map) == GB_OK &&
                   gb_map_add(map, gb_slice_from_str("a"), 1, &participant) == GB_OK &&
                   apply_all(map, participant, messages, fresh) &&
                   apply_all(map, participant, messages, known);
    gb_map_close(map);
    return is_done;
}

static bool measure_apply(gb_bench_codec *result)
{
    delta_ctx *messages = calloc(MESSAGES, sizeof *messages);
    if (messages == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < MESSAGES; i++) {
        delta_ctx_init(&messages[i], (uint64_t)i * 10000);
    }
    bool is_done = true;
    for (int round = 0; round < APPLY_ROUNDS && is_done; round++) {
        double fresh;
        double known;
        is_done = apply_round(messages, &fresh, &known);
        if (is_done && (round == 0 || fresh < result->delta_apply_ns_per_kv)) {
            result->delta_apply_ns_per_kv = fresh;
        }
        if (is_done && (round == 0 || known < result->delta_apply_known_ns_per_kv)) {
            result->delta_apply_known_ns_per_kv = known;
        }
    }
    for (uint32_t i = 0; i < MESSAGES; i++) {
        gb_out_deinit(&messages[i].out);
    }
    free(messages);
    return is_done;
}

/* ---- Frames ---------------------------------------------------------------------------------- */

typedef struct frame_ctx {
    gb_out out;
    gb_parser *parser;
} frame_ctx;

static void parse_frames(void *user)
{
    frame_ctx *ctx = user;
    gb_slice bytes = gb_slice_make(ctx->out.base, ctx->out.len);
    gb_frame frame;
    for (uint32_t i = 0; i < HEARTBEATS; i++) {
        GB_ASSERT(gb_parser_next(ctx->parser, &bytes, &frame) == GB_OK);
    }
}

static bool measure_frames(gb_bench_codec *result)
{
    frame_ctx ctx = {0};
    gb_heartbeat heartbeat = {.map_hash = 1};
    gb_out_init(&ctx.out, NULL);
    bool is_done = gb_parser_open(NULL, GB_FRAME_PAYLOAD_MAX, &ctx.parser) == GB_OK;
    for (uint32_t i = 0; i < HEARTBEATS && is_done; i++) {
        is_done = gb_heartbeat_encode(&ctx.out, GB_FRAME_HEARTBEAT, i, &heartbeat) == GB_OK;
    }
    if (is_done) {
        result->frame_parse_ns = bench_fastest_ns(parse_frames, &ctx) / HEARTBEATS;
    }
    gb_parser_close(ctx.parser);
    gb_out_deinit(&ctx.out);
    return is_done;
}

static void set_repeatedly(bench_pair *pair)
{
    uint8_t value[VALUE_SIZE] = {0};
    for (uint32_t i = 0; i < REPEATED_SETS; i++) {
        value[0] = (uint8_t)i;
        pair->has_failed |=
            gb_engine_set(pair->engines[1], pair->now, GB_LANE_USER, gb_slice_from_str("bench"),
                          gb_slice_from_str("key"), GB_VALUE_BYTES,
                          gb_slice_make(value, sizeof value), 0) != GB_OK;
        bench_pair_settle(pair);
        pair->now += 100;
    }
}

static bool measure_allocations(gb_bench_codec *result)
{
    bench_pair pair;
    bool is_open = bench_pair_open(&pair, 1, false);
    if (is_open) {
        set_repeatedly(&pair); /* everything has its place then */
        pair.allocation_count = 0;
        pair.frame_count = 0;
        set_repeatedly(&pair);
        result->allocations_per_message = (double)pair.allocation_count / (double)pair.frame_count;
        is_open = !pair.has_failed;
    }
    bench_pair_close(&pair);
    return is_open;
}

bool gb_bench_codec_run(uint32_t participant_count, uint32_t changed_count, gb_bench_codec *out)
{
    GB_ASSERT(participant_count >= 1 && participant_count <= GB_BENCH_PARTICIPANTS_MAX);
    GB_ASSERT(changed_count >= 1 && changed_count <= participant_count);
    measure_digests(participant_count, out);
    measure_deltas(out);
    return measure_apply(out) && measure_frames(out) && measure_allocations(out) &&
           measure_exchange(participant_count, changed_count, out);
}
