/* SPDX-License-Identifier: Apache-2.0 */
/* pair.h: two engines in one thread whose bytes arrive at once, in a time of their own; a third
 * node, of which only its bytes exist, tells the first of them whom it knows. */
#ifndef GB_BENCH_PAIR_H
#define GB_BENCH_PAIR_H

#include <goferbroke/engine.h>

typedef struct bench_pair {
    gb_allocator allocator; /* counts */
    uint64_t allocation_count;
    gb_engine *engines[2];
    uint64_t links[2]; /* of the engines, to each other */
    uint64_t teller;   /* the first engine's link to the third node */
    gb_time_us now;
    gb_out out; /* frames of the third node */
    /* What went between the two since it was set to 0. */
    uint64_t frame_count;
    uint64_t digest_bytes;
    uint64_t first_digest_bytes; /* of the SYN that came last */
    uint32_t first_digest_count; /* of its entries: it may not hold all that has changed */
    uint64_t heartbeat_bytes;
    bool has_failed; /* no memory */
} bench_pair;

/* Two nodes, linked, whose hosts judge members and find nothing wrong; they know
 * `participant_count` others. `is_push_disabled`: news travels by exchanges. false: no memory; the
 * pair is to be closed all the same. */
bool bench_pair_open(bench_pair *pair, uint32_t participant_count, bool is_push_disabled);
void bench_pair_close(bench_pair *pair);
/* Long enough for heartbeats to say that they agree, in microseconds. */
#define BENCH_PAIR_REST UINT64_C(5000000)
/* The first engine hears of version `version` of `count` participants, `step` apart. */
void bench_pair_change(bench_pair *pair, uint32_t count, uint32_t step, uint64_t version);
/* Deliver what there is. */
void bench_pair_settle(bench_pair *pair);
/* Let time pass until both know the same, for a minute at most. */
void bench_pair_agree(bench_pair *pair);
/* Let so much time pass. */
void bench_pair_pass(bench_pair *pair, gb_time_us duration);

#endif
