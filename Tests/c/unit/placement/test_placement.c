/* SPDX-License-Identifier: Apache-2.0 */
/* Balance, movement, weights, zones and the errors of shard placement. */
#include <goferbroke/limits.h>
#include <goferbroke/placement.h>

#include "support/gb_test.h"

#include <stdio.h>
#include <string.h>

enum { MEMBERS_MAX = 101, OWNERS_MAX = 4096 };

typedef struct cluster {
    char names[MEMBERS_MAX][16];
    gb_placement_member members[MEMBERS_MAX];
    uint32_t count;
    /* The result of the last `place`. */
    uint32_t shards;
    uint32_t replicas;
    uint32_t owners[OWNERS_MAX];
    uint32_t loads[MEMBERS_MAX];
} cluster;

static void name_member(cluster *c, uint32_t index, uint32_t number)
{
    (void)snprintf(c->names[index], sizeof c->names[index], "node-%u", (unsigned)number);
    c->members[index].name = gb_slice_from_str(c->names[index]);
}

/* Members of weight 1, which take turns in `zones` zones (0: none). */
static void make(cluster *c, uint32_t count, uint32_t zones)
{
    static const char letters[] = "abcdefgh";
    memset(c, 0, sizeof *c);
    c->count = count;
    for (uint32_t i = 0; i < count; i++) {
        name_member(c, i, i + 1);
        c->members[i].weight = 1;
        if (zones > 0) {
            c->members[i].zone = gb_slice_make(&letters[i % zones], 1);
        }
    }
}

static void place(gb_test *t, cluster *c, uint32_t shards, uint32_t replicas)
{
    expect_true(shards * replicas <= OWNERS_MAX);
    c->shards = shards;
    c->replicas = replicas;
    expect_ok(
        gb_placement_assign(c->members, c->count, shards, replicas, t->allocator, c->owners, NULL));
    memset(c->loads, 0, sizeof c->loads);
    for (uint32_t i = 0; i < shards * replicas; i++) {
        if (c->owners[i] != GB_PLACEMENT_NOBODY) {
            expect_true(c->owners[i] < c->count);
            c->loads[c->owners[i]]++;
        }
    }
}

static uint32_t owner(const cluster *c, uint32_t shard, uint32_t rank)
{
    return c->owners[(size_t)shard * c->replicas + rank];
}

static uint32_t fullest(const cluster *c)
{
    uint32_t most = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        most = c->loads[i] > most ? c->loads[i] : most;
    }
    return most;
}

/* 1.25 times each member's share, rounded up. */
static void expect_cap(gb_test *t, const cluster *c)
{
    uint64_t total = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        total += c->members[i].weight;
    }
    for (uint32_t i = 0; i < c->count; i++) {
        uint64_t share = (uint64_t)c->shards * c->replicas * c->members[i].weight;
        if (c->loads[i] > 0 && 4 * total * (c->loads[i] - 1) >= 5 * share) {
            gb_test_fail(t, __FILE__, __LINE__, "%s holds %u of %u x %u shards among %u members",
                         c->names[i], c->loads[i], c->shards, c->replicas, c->count);
        }
    }
}

/* Every shard has all of its owners, no member twice, and the first `zones` in different zones. */
static void expect_spread(gb_test *t, const cluster *c, uint32_t zones)
{
    for (uint32_t shard = 0; shard < c->shards; shard++) {
        for (uint32_t rank = 0; rank < c->replicas; rank++) {
            uint32_t later = owner(c, shard, rank);
            expect_true(later != GB_PLACEMENT_NOBODY);
            for (uint32_t before = 0; before < rank; before++) {
                uint32_t earlier = owner(c, shard, before);
                expect_true(earlier != later);
                expect_false(rank < zones &&
                             gb_slice_equal(c->members[earlier].zone, c->members[later].zone));
            }
        }
    }
}

/* ---- Balance and movement -------------------------------------------------------------------- */

GB_TEST(placement, a_join_of_100_nodes_keeps_the_cap_and_moves_few_of_1024_shards)
{
    enum { SHARDS = 1024, JOINS = 200, JOINS_PER_CLUSTER = 10 };
    cluster c;
    uint32_t before[SHARDS];
    uint32_t moved = 0;
    uint32_t most = 0;
    for (uint32_t first = 0; first < JOINS * 100; first += JOINS_PER_CLUSTER * 100) {
        make(&c, 101, 0);
        for (uint32_t i = 0; i < 100; i++) {
            name_member(&c, i, first + i + 1);
        }
        c.count = 100;
        place(t, &c, SHARDS, 1);
        expect_cap(t, &c);
        most = fullest(&c) > most ? fullest(&c) : most;
        memcpy(before, c.owners, sizeof before);
        c.count = 101;
        for (uint32_t join = 0; join < JOINS_PER_CLUSTER; join++) {
            name_member(&c, 100, first + 101 + join);
            place(t, &c, SHARDS, 1);
            expect_cap(t, &c);
            for (uint32_t shard = 0; shard < SHARDS; shard++) {
                moved += c.owners[shard] != before[shard];
            }
        }
    }
    double mean = (double)moved / (double)JOINS;
    printf("placement: the fullest of 100 nodes holds %u of 1024 shards; a join moves %.2f, which "
           "is %.3f times 1024/101\n",
           most, mean, mean * 101 / 1024);
    expect_true(most <= 13);
    expect_true(mean <= 1.4 * 1024 / 101);
}

GB_TEST(placement, loads_follow_the_weights)
{
    cluster c;
    make(&c, 5, 0);
    for (uint32_t i = 0; i < 5; i++) {
        c.members[i].weight = i;
    }
    place(t, &c, 4000, 1);
    for (uint32_t i = 0; i < 5; i++) {
        expect_true(c.loads[i] >= 360 * i && c.loads[i] <= 440 * i);
    }
}

GB_TEST(placement, the_cap_holds_with_any_weights)
{
    cluster c;
    for (uint32_t round = 0; round < 50; round++) {
        make(&c, 1 + (uint32_t)gb_rng_below(&t->rng, 20), 0);
        for (uint32_t i = 0; i < c.count; i++) {
            uint32_t most = round % 2 == 0 ? 4 : GB_PLACEMENT_WEIGHT_MAX;
            c.members[i].weight = 1 + (uint32_t)gb_rng_below(&t->rng, most);
        }
        place(t, &c, 1 + (uint32_t)gb_rng_below(&t->rng, 300), 1);
        expect_spread(t, &c, 0);
        expect_cap(t, &c);
    }
}

GB_TEST(placement, keys_spread_evenly_over_the_shards)
{
    uint32_t counts[16] = {0};
    for (unsigned i = 0; i < 16000; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "user:%u", i);
        counts[gb_placement_shard(gb_slice_from_str(key), 16)]++;
    }
    for (uint32_t shard = 0; shard < 16; shard++) {
        expect_true(counts[shard] > 880 && counts[shard] < 1120);
    }
    expect_uint(gb_placement_shard(gb_slice_from_str("a"), 0), 0);
}

GB_TEST(placement, the_order_of_the_members_does_not_matter)
{
    cluster c;
    make(&c, 20, 3);
    for (uint32_t i = 0; i < c.count; i++) {
        c.members[i].weight = i % 4;
    }
    place(t, &c, 128, 4);
    cluster shuffled = c;
    for (uint32_t round = 0; round < 10; round++) {
        for (uint32_t i = 1; i < c.count; i++) {
            uint32_t other = (uint32_t)gb_rng_below(&t->rng, i + 1);
            gb_placement_member member = shuffled.members[i];
            shuffled.members[i] = shuffled.members[other];
            shuffled.members[other] = member;
        }
        place(t, &shuffled, 128, 4);
        for (uint32_t i = 0; i < 128 * 4; i++) {
            expect_slice(shuffled.members[shuffled.owners[i]].name, c.members[c.owners[i]].name);
        }
    }
}

/* ---- Replicas and zones ---------------------------------------------------------------------- */

GB_TEST(placement, replicas_are_on_distinct_members_within_the_cap)
{
    cluster c;
    for (uint32_t replicas = 2; replicas <= 5; replicas++) {
        for (uint32_t count = replicas; count <= 40; count += 1 + count / 4) {
            make(&c, count, 0);
            place(t, &c, 256, replicas);
            expect_spread(t, &c, 0);
            expect_cap(t, &c);
        }
    }
}

GB_TEST(placement, replicas_are_in_distinct_zones_within_the_cap_if_the_zones_are_equal)
{
    cluster c;
    for (uint32_t zones = 3; zones <= 5; zones++) {
        for (uint32_t size = 1; size <= 16; size *= 2) {
            make(&c, zones * size, zones);
            place(t, &c, 256, 3);
            expect_spread(t, &c, 3);
            expect_cap(t, &c);
        }
    }
}

GB_TEST(placement, zones_win_over_the_cap_and_the_excess_is_even)
{
    cluster c;
    make(&c, 10, 1);
    c.members[0].zone = c.members[1].zone = gb_slice_from_str("small");
    place(t, &c, 256, 2);
    expect_spread(t, &c, 2);
    expect_uint(c.loads[0], 128);
    expect_uint(c.loads[1], 128);
}

GB_TEST(placement, with_too_few_zones_every_zone_is_used_and_members_still_differ)
{
    cluster c;
    make(&c, 8, 2);
    place(t, &c, 256, 4);
    expect_spread(t, &c, 2);
    expect_cap(t, &c);
}

GB_TEST(placement, with_too_few_members_the_last_replicas_have_no_owner)
{
    cluster c;
    for (uint32_t count = 1; count <= 3; count++) {
        make(&c, count, 0);
        c.members[0].weight = 0;
        place(t, &c, 32, 3);
        for (uint32_t i = 0; i < 32 * 3; i++) {
            expect_true((c.owners[i] == GB_PLACEMENT_NOBODY) == (i % 3 >= count - 1));
        }
        for (uint32_t i = 0; i < count; i++) {
            expect_uint(c.loads[i], i == 0 ? 0 : 32);
        }
    }
    expect_ok(gb_placement_assign(NULL, 0, 1, 1, NULL, c.owners, NULL));
    expect_uint(c.owners[0], GB_PLACEMENT_NOBODY);
}

GB_TEST(placement, more_replicas_only_add_owners)
{
    cluster two;
    make(&two, 11, 3);
    cluster most = two;
    place(t, &two, 128, 2);
    place(t, &most, 128, GB_PLACEMENT_REPLICAS_MAX);
    for (uint32_t i = 0; i < 128 * 2; i++) {
        expect_uint(owner(&most, i / 2, i % 2), two.owners[i]);
    }
}

/* ---- Limits and errors ----------------------------------------------------------------------- */

GB_TEST(placement, the_largest_weights_and_shard_count_do_not_overflow)
{
    static uint32_t owners[GB_PLACEMENT_SHARDS_MAX];
    cluster c;
    make(&c, 2, 0);
    c.members[0].weight = c.members[1].weight = GB_PLACEMENT_WEIGHT_MAX;
    expect_ok(gb_placement_assign(c.members, 2, GB_PLACEMENT_SHARDS_MAX, 1, NULL, owners, NULL));
    uint32_t second = 0;
    for (uint32_t i = 0; i < GB_PLACEMENT_SHARDS_MAX; i++) {
        second += owners[i];
    }
    expect_true(second > 32000 && second < 33500);
    gb_slice name = c.members[0].name;
    expect_uint(gb_placement_score(name, name, UINT32_MAX),
                gb_placement_score(name, name, GB_PLACEMENT_WEIGHT_MAX));
}

static void expect_refusal(gb_test *t, cluster *c, uint32_t shards, uint32_t replicas,
                           const char *text)
{
    gb_err_info info;
    expect_err(
        gb_placement_assign(c->members, c->count, shards, replicas, t->allocator, c->owners, &info),
        GB_EINVAL);
    if (strstr(info.text, text) == NULL) {
        expect_str(info.text, text);
    }
}

GB_TEST(placement, bad_arguments_are_named)
{
    static const char long_name[GB_NAME_SIZE_MAX + 1] = {0};
    cluster c;
    make(&c, 3, 0);
    expect_refusal(t, &c, 0, 1, "shards must be from 1 to 65536, but is 0");
    expect_refusal(t, &c, 65537, 1, "shards must be from 1 to 65536, but is 65537");
    expect_refusal(t, &c, 8, 0, "replicas must be from 1 to 16, but is 0");
    expect_refusal(t, &c, 8, 17, "replicas must be from 1 to 16, but is 17");
    c.count = GB_PARTICIPANTS_MAX + 1;
    expect_refusal(t, &c, 8, 1, "the number of members");
    c.count = 3;
    c.members[2].weight = 10001;
    expect_refusal(t, &c, 8, 1, "weight must be from 0 to 10000, but is 10001");
    c.members[2].weight = 0;
    c.members[2].name = gb_slice_make(long_name, 0);
    expect_refusal(t, &c, 8, 1, "name must be from 1 to 255, but is 0");
    c.members[2].name = gb_slice_make(long_name, sizeof long_name);
    expect_refusal(t, &c, 8, 1, "name must be from 1 to 255, but is 256");
    c.members[2].name = c.members[0].name;
    expect_refusal(t, &c, 8, 1, "have the same name");
}

static bool attempt_assign(gb_test *t, const gb_allocator *allocator)
{
    cluster c;
    make(&c, 5, 2);
    gb_err_info info;
    gb_err err = gb_placement_assign(c.members, c.count, 16, 2, allocator, c.owners, &info);
    expect_true(err == GB_OK || err == GB_ENOMEM);
    expect_err(info.code, err);
    return err == GB_OK;
}

GB_TEST(placement, a_failed_allocation_is_reported)
{
    gb_test_each_allocation_failure(t, attempt_assign);
}
