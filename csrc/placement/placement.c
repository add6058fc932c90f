/* SPDX-License-Identifier: Apache-2.0 */
/* placement.c: weighted rendezvous hashing with a load cap and zones.
 *
 * Nodes of different releases and platforms must agree, so this file uses only integers and its own
 * hash, and no change to it may change a result. */
#include <goferbroke/limits.h>
#include <goferbroke/placement.h>

#include "platform/alloc.h"
#include "platform/err_info.h"

#include <stdlib.h>

typedef struct candidate {
    gb_slice name;
    uint64_t name_hash;
    uint64_t zone_hash; /* 0: a zone of its own */
    uint64_t cap;
    uint32_t weight;
    uint32_t load;
    uint32_t position; /* in the caller's array */
} candidate;

/* ---- Scores ---------------------------------------------------------------------------------- */

/* The finalizer of SplitMix64. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ (x >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94d049bb133111eb);
    return x ^ (x >> 31);
}

/* FNV-1a, then mixed. */
static uint64_t hash(gb_slice bytes)
{
    uint64_t x = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < bytes.len; i++) {
        x = (x ^ bytes.base[i]) * UINT64_C(0x100000001b3);
    }
    return mix(x);
}

/* -ln(u) for 0 < u < 1. Both are in units of 2^-32, and the result is at least 1. */
static uint64_t negative_log(uint64_t u)
{
    const uint64_t one = UINT64_C(1) << 32;
    const uint64_t ln_2 = UINT64_C(2977044472);
    uint64_t result = 1;
    for (; u < one / 2; u *= 2) {
        result += ln_2;
    }
    /* -ln(u) = 2 (z + z^3/3 + z^5/5 + …), and z is at most 1/3. */
    uint64_t z = ((one - u) << 32) / (one + u);
    uint64_t square = (z * z) >> 32;
    uint64_t z3 = (z * square) >> 32;
    uint64_t z5 = (z3 * square) >> 32;
    uint64_t z7 = (z5 * square) >> 32;
    return result + 2 * (z + z3 / 3 + z5 / 5 + z7 / 7);
}

/* weight / -ln(u) makes a member's chance to win proportional to its weight. */
static uint64_t score(uint64_t key_hash, uint64_t name_hash, uint32_t weight)
{
    return ((uint64_t)weight << 49) / negative_log((mix(mix(key_hash) + name_hash) >> 32) | 1);
}

uint64_t gb_placement_score(gb_slice key, gb_slice name, uint32_t weight)
{
    return score(hash(key), hash(name),
                 weight < GB_PLACEMENT_WEIGHT_MAX ? weight : GB_PLACEMENT_WEIGHT_MAX);
}

uint32_t gb_placement_shard(gb_slice key, uint32_t shard_count)
{
    return shard_count == 0 ? 0 : (uint32_t)(hash(key) % shard_count);
}

uint32_t gb_placement_weight(gb_slice weight, gb_slice draining)
{
    if (gb_slice_equal(draining, gb_slice_from_str("true"))) {
        return 0;
    }
    uint32_t number = 0;
    for (size_t i = 0; i < weight.len; i++) {
        uint32_t digit = (uint32_t)weight.base[i] - '0';
        if (digit > 9 || number * 10 + digit > GB_PLACEMENT_WEIGHT_MAX) {
            return 1;
        }
        number = number * 10 + digit;
    }
    return weight.len == 0 ? 1 : number;
}

/* ---- Assignment ------------------------------------------------------------------------------ */

/* How well a candidate suits a replica. A new zone counts more than room below the cap. */
enum { FIT_NONE = 0, FIT_ANY = 1, FIT_HAS_ROOM = 2, FIT_NEW_ZONE = 4 };

static unsigned fit_of(const candidate *all, uint32_t index, const uint32_t *chosen, uint32_t rank)
{
    const candidate *c = &all[index];
    bool is_new_zone = true;
    for (uint32_t i = 0; i < rank; i++) {
        if (chosen[i] == index) {
            return FIT_NONE;
        }
        is_new_zone =
            is_new_zone && (c->zone_hash == 0 || c->zone_hash != all[chosen[i]].zone_hash);
    }
    return FIT_ANY | (c->load < c->cap ? FIT_HAS_ROOM : 0u) | (is_new_zone ? FIT_NEW_ZONE : 0u);
}

/* The candidate for the replica after the `rank` in `chosen`; rank < count. The candidates are
 * sorted, so a tie goes to the first name. */
static uint32_t choose(const candidate *all, uint32_t count, uint32_t shard, const uint32_t *chosen,
                       uint32_t rank)
{
    uint32_t best = 0;
    unsigned best_fit = FIT_NONE;
    uint64_t best_merit = 0;
    for (uint32_t i = 0; i < count; i++) {
        unsigned fit = fit_of(all, i, chosen, rank);
        if (fit == FIT_NONE || fit < best_fit) {
            continue;
        }
        /* If all are full, the least loaded one wins, so that the excess is spread evenly. */
        uint64_t merit = (fit & FIT_HAS_ROOM) != 0
                             ? score(shard, all[i].name_hash, all[i].weight)
                             : ((uint64_t)all[i].weight << 32) / ((uint64_t)all[i].load + 1);
        if (fit > best_fit || merit > best_merit) {
            best = i;
            best_fit = fit;
            best_merit = merit;
        }
    }
    return best;
}

/* All primaries come first, then all second replicas, and so on. So a larger replica count only
 * adds owners. `owners` gets positions in `all`. */
static void assign(candidate *all, uint32_t count, uint32_t shard_count, uint32_t replica_count,
                   uint32_t *owners)
{
    uint64_t total_weight = 0;
    for (uint32_t i = 0; i < count; i++) {
        total_weight += all[i].weight;
    }
    for (uint32_t rank = 0; rank < replica_count; rank++) {
        uint64_t placed = (uint64_t)shard_count * (rank + 1);
        for (uint32_t i = 0; i < count; i++) {
            all[i].cap = (5 * placed * all[i].weight + 4 * total_weight - 1) / (4 * total_weight);
        }
        for (uint32_t shard = 0; shard < shard_count; shard++) {
            uint32_t *chosen = &owners[(size_t)shard * replica_count];
            chosen[rank] = GB_PLACEMENT_NOBODY;
            if (rank < count) {
                chosen[rank] = choose(all, count, shard, chosen, rank);
                all[chosen[rank]].load++;
            }
        }
    }
}

static int by_name(const void *left, const void *right)
{
    return gb_slice_compare(((const candidate *)left)->name, ((const candidate *)right)->name);
}

static gb_err refuse(gb_err_info *info, const char *what, unsigned least, unsigned most,
                     size_t found)
{
    return gb_err_info_set(info, GB_EINVAL, 0, "%s must be from %u to %u, but is %zu", what, least,
                           most, found);
}

static gb_err check(const gb_placement_member *members, uint32_t member_count, uint32_t shard_count,
                    uint32_t replica_count, gb_err_info *info)
{
    if (shard_count < 1 || shard_count > GB_PLACEMENT_SHARDS_MAX) {
        return refuse(info, "the number of shards", 1, GB_PLACEMENT_SHARDS_MAX, shard_count);
    }
    if (replica_count < 1 || replica_count > GB_PLACEMENT_REPLICAS_MAX) {
        return refuse(info, "the number of replicas", 1, GB_PLACEMENT_REPLICAS_MAX, replica_count);
    }
    if (member_count > GB_PARTICIPANTS_MAX) {
        return refuse(info, "the number of members", 0, GB_PARTICIPANTS_MAX, member_count);
    }
    for (uint32_t i = 0; i < member_count; i++) {
        if (members[i].name.len < 1 || members[i].name.len > GB_NAME_SIZE_MAX) {
            return refuse(info, "the length of a name", 1, GB_NAME_SIZE_MAX, members[i].name.len);
        }
        if (members[i].weight > GB_PLACEMENT_WEIGHT_MAX) {
            return refuse(info, "a weight", 0, GB_PLACEMENT_WEIGHT_MAX, members[i].weight);
        }
    }
    return GB_OK;
}

/* Fills `all` with the members that have a weight, sorted by name. */
static gb_err collect(const gb_placement_member *members, uint32_t member_count, candidate *all,
                      uint32_t *count, gb_err_info *info)
{
    for (uint32_t i = 0; i < member_count; i++) {
        all[i] = (candidate){.name = members[i].name,
                             .name_hash = hash(members[i].name),
                             .zone_hash = members[i].zone.len == 0 ? 0 : hash(members[i].zone) | 1,
                             .weight = members[i].weight,
                             .position = i};
    }
    qsort(all, member_count, sizeof *all, by_name);
    *count = 0;
    for (uint32_t i = 0; i < member_count; i++) {
        if (i + 1 < member_count && by_name(&all[i], &all[i + 1]) == 0) {
            return gb_err_info_set(info, GB_EINVAL, 0, "members %u and %u have the same name",
                                   (unsigned)all[i].position, (unsigned)all[i + 1].position);
        }
        if (all[i].weight != 0) {
            all[(*count)++] = all[i];
        }
    }
    return GB_OK;
}

gb_err gb_placement_assign(const gb_placement_member *members, uint32_t member_count,
                           uint32_t shard_count, uint32_t replica_count,
                           const gb_allocator *allocator, uint32_t *owners, gb_err_info *info)
{
    gb_err_info_clear(info);
    gb_err err = check(members, member_count, shard_count, replica_count, info);
    if (err != GB_OK) {
        return err;
    }
    allocator = allocator != NULL ? allocator : gb_allocator_default();
    candidate *all = gb_alloc_array(allocator, member_count, sizeof *all);
    if (all == NULL) {
        return gb_err_info_set(info, GB_ENOMEM, 0, "assign shards: out of memory");
    }
    uint32_t count = 0;
    err = collect(members, member_count, all, &count, info);
    if (err == GB_OK) {
        assign(all, count, shard_count, replica_count, owners);
        for (size_t i = 0; i < (size_t)shard_count * replica_count; i++) {
            owners[i] = owners[i] == GB_PLACEMENT_NOBODY ? owners[i] : all[owners[i]].position;
        }
    }
    gb_free(allocator, all);
    return err;
}
