/* SPDX-License-Identifier: Apache-2.0 */
/* digest_out.h: writing digests, and starting and ending an exchange. */
#ifndef GB_ENGINE_REPLICATION_DIGEST_OUT_H
#define GB_ENGINE_REPLICATION_DIGEST_OUT_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"
#include "engine/core/link.h"

/* An exchange that got no answer is over after this. */
#define ENGINE_EXCHANGE_BOUND (5 * ENGINE_S)

/* What a digest says beside its entries. */
typedef struct gb_digest_plan {
    uint8_t frame_type;
    uint32_t request_id;
    uint8_t bits;
    bool is_direct;
    const uint64_t *fingerprints; /* NULL: none */
    const uint32_t *buckets;      /* NULL: none */
    uint32_t bucket_count;
    const gb_load *load; /* NULL: none */
} gb_digest_plan;

void gossip_begin(gb_engine *e, gb_link *link);
/* A digest whose entries are the first `count` slots in scratch. */
bool gossip_send(gb_engine *e, gb_link *link, const gb_digest_plan *plan, uint32_t count);
/* Every participant into scratch; returns how many. */
uint32_t gossip_list_all(gb_engine *e);
/* `link` is in an exchange that we began with this request. */
void gossip_begun(gb_engine *e, gb_link *link, uint32_t request_id);
/* It has ended: tell the host. */
void gossip_ended(gb_engine *e, gb_link *link);
/* Some link other than `except` should be asked what we miss. */
void gossip_want_elsewhere(gb_engine *e, uint64_t except);
/* Add what changed here since hashes agreed on the link to the slots in scratch. */
bool list_recent(gb_engine *e, const gb_link *link, uint32_t *count);
void list_bucket(gb_engine *e, uint8_t bits, const uint8_t *is_wanted, uint32_t *count);
void next_stamp(gb_engine *e);

#endif
