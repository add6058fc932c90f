/* SPDX-License-Identifier: Apache-2.0 */
/* seed_changes.c: adds and removes single seeds. Unlike gb_engine_set_seeds, it keeps the dials and
 * the history of the others. */
#include "engine/core/context.h"
#include "engine/driver.h"
#include "engine/overlay/attempts.h"
#include "engine/overlay/revive.h"
#include "engine/overlay/seeds.h"
#include "platform/alloc.h"
#include "platform/limits.h"

static bool is_remembered(const gb_seed *seed)
{
    return seed->is_hint || seed->is_stored;
}

static uint32_t count_attempts(const gb_engine *e)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < e->join.seed_count; i++) {
        count += e->join.seeds[i].attempt != ATTEMPT_NONE ? 1 : 0;
    }
    return count;
}

/* Returns false if the list is full even without stored addresses. */
static bool make_room_for_listed(gb_engine *e)
{
    uint32_t count_max = GB_SEEDS_MAX + count_attempts(e);
    for (uint32_t i = e->join.seed_count; i > 0 && e->join.seed_count == count_max; i--) {
        if (is_remembered(&e->join.seeds[i - 1])) {
            gb_seeds_remove(e, &e->join.seeds[i - 1]);
        }
    }
    return e->join.seed_count < count_max;
}

/* Returns false if the new attempt must wait for the outcome of an untried one. */
static bool make_room_for_attempt(gb_engine *e)
{
    if (count_attempts(e) < GB_JOIN_ATTEMPTS_MAX) {
        return true;
    }
    gb_seed *evicted = gb_attempts_choose_evicted(e);
    if (evicted != NULL) {
        gb_seeds_remove(e, evicted);
    }
    return evicted != NULL;
}

/* Replaces a seed with the same address, so that the new one is dialled and reported afresh. */
static gb_err append_seed(gb_engine *e, gb_address address, bool is_listed, gb_attempt attempt)
{
    gb_seed *seeds =
        gb_realloc_array(e->allocator, e->join.seeds, e->join.seed_count + 1, sizeof *seeds);
    if (seeds == NULL) {
        return GB_ENOMEM;
    }
    e->join.seeds = seeds;
    char *host = gb_alloc_copy(e->allocator, address.host.base, address.host.len);
    if (host == NULL) {
        return GB_ENOMEM;
    }
    gb_seed *former = gb_seeds_find(e, address.host, address.port);
    bool was_reaped = false;
    if (former != NULL) {
        was_reaped = former->attempt == ATTEMPT_UNTRIED ? former->was_reaped
                                                        : former->attempt == ATTEMPT_REAPED;
        gb_seeds_remove(e, former);
    }
    seeds[e->join.seed_count++] = (gb_seed){
        .host = host,
        .port = address.port,
        .is_own = engine_is_own_address(e, address.host, address.port),
        /* The node may join through another seed before it dials this one. */
        .is_new = true,
        .is_listed = is_listed,
        .was_reaped = was_reaped,
        .attempt = attempt,
        .dial_at = e->now,
    };
    e->join.has_new_seeds = true;
    gb_revive_search_soon(e);
    return GB_OK;
}

gb_err gb_engine_add_attempt(gb_engine *e, gb_time_us now, gb_address address)
{
    engine_at(e, now);
    const gb_seed *former = gb_seeds_find(e, address.host, address.port);
    bool has_place = former != NULL && !is_remembered(former);
    if (has_place && former->attempt == ATTEMPT_NONE) {
        return append_seed(e, address, former->is_listed, ATTEMPT_NONE);
    }
    if (!has_place && !make_room_for_attempt(e)) {
        return GB_EFULL;
    }
    return append_seed(e, address, false, ATTEMPT_UNTRIED);
}

void gb_engine_remove_attempt(gb_engine *e, gb_address address)
{
    gb_seed *found = gb_seeds_find(e, address.host, address.port);
    if (found != NULL && found->attempt != ATTEMPT_NONE) {
        gb_seeds_remove(e, found);
    }
}

void gb_engine_remove_attempts(gb_engine *e)
{
    for (uint32_t i = e->join.seed_count; i > 0; i--) {
        if (e->join.seeds[i - 1].attempt != ATTEMPT_NONE) {
            gb_seeds_remove(e, &e->join.seeds[i - 1]);
        }
    }
}

gb_err gb_engine_set_listed_seeds(gb_engine *e, gb_time_us now, const gb_address *seeds,
                                  uint32_t count)
{
    engine_at(e, now);
    for (uint32_t i = e->join.seed_count; i > 0; i--) {
        gb_seed *seed = &e->join.seeds[i - 1];
        if (seed->is_listed && !gb_seed_is_among(seed, seeds, count)) {
            gb_seeds_remove(e, seed);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        const gb_seed *former = gb_seeds_find(e, seeds[i].host, seeds[i].port);
        bool needs_place = former == NULL || former->attempt != ATTEMPT_NONE;
        bool is_taken = needs_place ? make_room_for_listed(e) : is_remembered(former);
        gb_err err = is_taken ? append_seed(e, seeds[i], true, ATTEMPT_NONE) : GB_OK;
        if (err != GB_OK) {
            return err;
        }
    }
    return GB_OK;
}

void gb_engine_ensure_joining(gb_engine *e, gb_time_us now)
{
    if (!e->join.is_joining) {
        gb_engine_join(e, now);
    }
}

void gb_engine_allow_founding(gb_engine *e)
{
    e->join.is_seed = true;
}

void gb_engine_join_without_founding(gb_engine *e, gb_time_us now)
{
    gb_engine_join(e, now);
    e->join.awaits_seeds = true;
}

bool gb_engine_seed_has_untried(const gb_engine *e, gb_address seed)
{
    const gb_seed *found = gb_seeds_find(e, seed.host, seed.port);
    return found != NULL && found->sweep != NULL;
}
