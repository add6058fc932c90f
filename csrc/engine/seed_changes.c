/* SPDX-License-Identifier: Apache-2.0 */
/* seed_changes.c: adds and removes single seeds. Unlike gb_engine_set_seeds, it keeps the dials and
 * the history of the others. */
#include "engine/core/context.h"
#include "engine/core/link.h"
#include "engine/core/link_table.h"
#include "engine/driver.h"
#include "engine/overlay/revive.h"
#include "engine/overlay/seeds.h"
#include "platform/alloc.h"
#include "platform/list.h"

static bool is_remembered(const gb_seed *seed)
{
    return seed->is_hint || seed->is_stored;
}

static bool is_given(const gb_seed *seed)
{
    return !is_remembered(seed) && !seed->is_listed;
}

static bool is_among(const gb_seed *seed, const gb_address *addresses, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (addresses[i].port == seed->port &&
            gb_slice_equal(addresses[i].host, gb_slice_from_str(seed->host))) {
            return true;
        }
    }
    return false;
}

static void remove_seed(gb_engine *e, gb_seed *seed)
{
    uint32_t index = (uint32_t)(seed - e->join.seeds);
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        if (link->purpose == PURPOSE_SEED && link->dial.seed_index == index) {
            link->purpose = PURPOSE_RING;
        } else if (link->purpose == PURPOSE_SEED && link->dial.seed_index > index) {
            link->dial.seed_index--;
        }
    }
    gb_free(e->allocator, seed->host);
    gb_free(e->allocator, seed->sweep);
    e->join.seed_count--;
    memmove(seed, seed + 1, (e->join.seed_count - index) * sizeof *seed);
}

/* Returns false if the list is full even without stored addresses and, if `may_drop_listed`,
 * without those of seed files. */
static bool make_room(gb_engine *e, bool may_drop_listed)
{
    for (uint32_t i = e->join.seed_count; i > 0 && e->join.seed_count == GB_SEEDS_MAX; i--) {
        if (is_remembered(&e->join.seeds[i - 1])) {
            remove_seed(e, &e->join.seeds[i - 1]);
        }
    }
    for (uint32_t i = e->join.seed_count; i > 0 && e->join.seed_count == GB_SEEDS_MAX; i--) {
        if (may_drop_listed && e->join.seeds[i - 1].is_listed) {
            remove_seed(e, &e->join.seeds[i - 1]);
        }
    }
    return e->join.seed_count < GB_SEEDS_MAX;
}

/* Replaces a seed with the same address, so that the new one is dialled and reported afresh. */
static gb_err append_seed(gb_engine *e, gb_address address, bool is_listed)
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
    gb_engine_remove_seed(e, address);
    if (!make_room(e, !is_listed)) {
        gb_free(e->allocator, host);
        return GB_OK;
    }
    seeds[e->join.seed_count++] = (gb_seed){
        .host = host,
        .port = address.port,
        .is_own = engine_is_own_address(e, address.host, address.port),
        /* The node may join through another seed before it dials this one. */
        .is_new = true,
        .is_listed = is_listed,
        .dial_at = e->now,
    };
    e->join.has_new_seeds = true;
    gb_revive_search_soon(e);
    return GB_OK;
}

gb_err gb_engine_add_seeds(gb_engine *e, gb_time_us now, const gb_address *seeds, uint32_t count,
                           bool *were_known)
{
    engine_at(e, now);
    uint32_t total = count;
    for (uint32_t i = 0; i < e->join.seed_count; i++) {
        const gb_seed *seed = &e->join.seeds[i];
        total += is_given(seed) && !is_among(seed, seeds, count) ? 1 : 0;
    }
    if (total > GB_SEEDS_MAX) {
        return GB_EFULL;
    }
    for (uint32_t i = 0; i < count; i++) {
        const gb_seed *former = gb_seeds_find(e, seeds[i].host, seeds[i].port);
        were_known[i] = former != NULL && !is_remembered(former);
        gb_err err = append_seed(e, seeds[i], false);
        if (err != GB_OK) {
            return err;
        }
    }
    if (!e->join.is_joining) {
        gb_engine_join(e, now);
    }
    return GB_OK;
}

void gb_engine_remove_seed(gb_engine *e, gb_address seed)
{
    gb_seed *found = gb_seeds_find(e, seed.host, seed.port);
    if (found != NULL) {
        remove_seed(e, found);
    }
}

gb_err gb_engine_set_listed_seeds(gb_engine *e, gb_time_us now, const gb_address *seeds,
                                  uint32_t count)
{
    engine_at(e, now);
    for (uint32_t i = e->join.seed_count; i > 0; i--) {
        gb_seed *seed = &e->join.seeds[i - 1];
        if (seed->is_listed && !is_among(seed, seeds, count)) {
            remove_seed(e, seed);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        const gb_seed *former = gb_seeds_find(e, seeds[i].host, seeds[i].port);
        gb_err err =
            former == NULL || is_remembered(former) ? append_seed(e, seeds[i], true) : GB_OK;
        if (err != GB_OK) {
            return err;
        }
    }
    return GB_OK;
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
