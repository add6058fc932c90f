/* SPDX-License-Identifier: Apache-2.0 */
/* The results of Tests/Vectors/hashes.txt, which describes its own format. */
#include <stdlib.h>
#include <string.h>

#include "platform/alloc.h"
#include "unit/state/state_support.h"

/* Cuts the next word off `*line`. */
static const char *next_word(char **line)
{
    char *word = *line;
    *line += strcspn(word, " ");
    if (**line == ' ') {
        **line = '\0';
        (*line)++;
    }
    return word;
}

static uint64_t next_number(char **line, int base)
{
    return strtoull(next_word(line), NULL, base);
}

static void check_participant(gb_test *t, gb_map *map, char *line)
{
    const char *name = next_word(&line);
    gb_participant *participant = state_add(t, map, name, next_number(&line, 10));
    for (int lane = 0; lane < GB_LANE_COUNT; lane++) {
        uint64_t version = next_number(&line, 10);
        const gb_deltas deltas = {
            .lane = (uint8_t)lane, .flags = GB_DELTAS_END, .to = version, .version = version};
        gb_apply_result result = {0};
        if (version > 0) {
            expect_ok(gb_map_apply(map, participant, &deltas, 0, &result));
        }
    }
    uint64_t hash = next_number(&line, 16);
    uint64_t map_hash = next_number(&line, 16);
    expect_uint(participant->hash, hash);
    expect_uint(gb_map_hash(map), map_hash);
}

static void check_bucket(gb_test *t, const gb_map *map, char *line)
{
    const gb_participant *participant = gb_map_find(map, gb_slice_from_str(next_word(&line)));
    uint8_t bits = (uint8_t)next_number(&line, 10);
    uint64_t bucket = next_number(&line, 10);
    expect_not_null(participant);
    expect_uint(gb_participant_bucket(participant, bits), bucket);
}

static void check_fingerprint(gb_test *t, gb_map *map, char *line)
{
    uint8_t bits = (uint8_t)next_number(&line, 10);
    uint64_t bucket = next_number(&line, 10);
    uint64_t fingerprint = next_number(&line, 16);
    uint64_t fingerprints[4];
    expect_true(bits <= 2 && bucket < (1u << bits));
    gb_map_fingerprints(map, bits, fingerprints);
    expect_uint(fingerprints[bucket], fingerprint);
}

GB_TEST(hash_vectors, hashes_buckets_and_fingerprints_equal_the_vectors)
{
    size_t len;
    char *text = (char *)gb_test_vector(t, "hashes.txt", &len);
    gb_map *map = state_open(t);
    size_t checked = 0;
    for (char *next = text; next < text + len;) {
        char *line = next;
        next += strcspn(line, "\n");
        *next++ = '\0';
        if (*line == '\0' || *line == '#') {
            continue;
        }
        const char *kind = next_word(&line);
        if (strcmp(kind, "participant") == 0) {
            check_participant(t, map, line);
        } else if (strcmp(kind, "bucket") == 0) {
            check_bucket(t, map, line);
        } else {
            check_fingerprint(t, map, line);
        }
        checked++;
    }
    expect_uint(checked, 24);
    gb_map_close(map);
    gb_free(t->allocator, text);
}
