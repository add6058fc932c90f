/* SPDX-License-Identifier: Apache-2.0 */
/* The results of Tests/Vectors/placement.txt, which describes its own format. */
#include <goferbroke/placement.h>

#include "platform/alloc.h"
#include "support/gb_test.h"

#include <stdlib.h>

enum { MEMBERS_MAX = 16, OWNERS_MAX = 256 };

/* Takes the text before the next separator from `rest`. "-" stands for no text. */
static gb_slice take(gb_slice *rest, char separator)
{
    size_t len = 0;
    while (len < rest->len && rest->base[len] != (uint8_t)separator) {
        len++;
    }
    gb_slice word = gb_slice_make(rest->base, len == 1 && rest->base[0] == '-' ? 0 : len);
    size_t used = len < rest->len ? len + 1 : len;
    *rest = gb_slice_make(rest->base + used, rest->len - used);
    return word;
}

static uint64_t take_number(gb_slice *rest)
{
    return strtoull((const char *)take(rest, ' ').base, NULL, 10);
}

static void check_shard(gb_test *t, gb_slice line)
{
    gb_slice key = take(&line, ' ');
    uint32_t count = (uint32_t)take_number(&line);
    expect_uint(gb_placement_shard(key, count), take_number(&line));
}

static void check_weight(gb_test *t, gb_slice line)
{
    gb_slice weight = take(&line, ' ');
    gb_slice draining = take(&line, ' ');
    expect_uint(gb_placement_weight(weight, draining), take_number(&line));
}

static void check_score(gb_test *t, gb_slice line)
{
    gb_slice key = take(&line, ' ');
    gb_slice name = take(&line, ' ');
    uint32_t weight = (uint32_t)take_number(&line);
    expect_uint(gb_placement_score(key, name, weight), take_number(&line));
}

static void check_assign(gb_test *t, gb_slice line)
{
    uint32_t shards = (uint32_t)take_number(&line);
    uint32_t replicas = (uint32_t)take_number(&line);
    gb_placement_member members[MEMBERS_MAX];
    uint32_t count = 0;
    for (gb_slice list = take(&line, ' '); list.len > 0; count++) {
        expect_true(count < MEMBERS_MAX);
        gb_slice member = take(&list, ',');
        members[count].name = take(&member, ':');
        members[count].zone = take(&member, ':');
        members[count].weight = (uint32_t)take_number(&member);
    }
    uint32_t owners[OWNERS_MAX];
    expect_true(shards * replicas <= OWNERS_MAX);
    expect_ok(gb_placement_assign(members, count, shards, replicas, t->allocator, owners, NULL));
    const uint32_t *owner = owners;
    for (uint32_t shard = 0; shard < shards; shard++) {
        gb_slice names = take(&line, ' ');
        for (uint32_t rank = 0; rank < replicas; rank++, owner++) {
            expect_slice(*owner == GB_PLACEMENT_NOBODY ? gb_slice_from_str("")
                                                       : members[*owner].name,
                         take(&names, ','));
        }
        expect_uint(names.len, 0);
    }
    expect_uint(line.len, 0);
}

static void check_lines(gb_test *t, const char *kind, void (*check)(gb_test *, gb_slice))
{
    size_t len = 0;
    uint8_t *text = gb_test_vector(t, "placement.txt", &len);
    uint32_t checked = 0;
    for (gb_slice rest = gb_slice_make(text, len); rest.len > 0;) {
        gb_slice line = take(&rest, '\n');
        if (gb_slice_equal(take(&line, ' '), gb_slice_from_str(kind))) {
            check(t, line);
            checked++;
        }
    }
    expect_true(checked >= 5);
    gb_free(t->allocator, text);
}

GB_TEST(vectors, shards_of_keys)
{
    check_lines(t, "shard", check_shard);
}

GB_TEST(vectors, weights_of_tags)
{
    check_lines(t, "weight", check_weight);
}

GB_TEST(vectors, scores)
{
    check_lines(t, "score", check_score);
}

GB_TEST(vectors, assignments)
{
    check_lines(t, "assign", check_assign);
}
