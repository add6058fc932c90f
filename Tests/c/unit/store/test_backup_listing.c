/* SPDX-License-Identifier: Apache-2.0 */
/* test_backup_listing.c: listing the shared values of an intact or a damaged file. */
#include "kit/kit.h"

#include <goferbroke_backup.h>

#include <stdio.h>

#define FILE_SIZE_MAX 4096

/* Tests/Compatibility/README.md describes the file. */
static gb_slice read_fixture(gb_test *t, uint8_t bytes[FILE_SIZE_MAX])
{
    FILE *file = fopen(GB_VECTORS_DIR "/../Compatibility/shared-values-1/newer", "rb");
    expect_not_null(file);
    size_t size = fread(bytes, 1, FILE_SIZE_MAX, file);
    expect_int(fclose(file), 0);
    return gb_slice_make(bytes, size);
}

static bool count_lines(void *user, gb_slice lines)
{
    size_t *count = user;
    for (size_t i = 0; i < lines.len; i++) {
        *count += lines.base[i] == '\n';
    }
    return true;
}

static void expect_listing(gb_test *t, gb_slice file, const char *group, gb_err err,
                           size_t line_count)
{
    size_t count = 0;
    gb_err_info info = {0};
    expect_err(gb_backup_list_shared(file, gb_slice_from_str(group), count_lines, &count, &info),
               err);
    expect_uint(count, line_count);
}

GB_TEST(backup_listing, it_has_only_the_live_values_of_the_group)
{
    uint8_t bytes[FILE_SIZE_MAX];
    gb_slice file = read_fixture(t, bytes);
    expect_listing(t, file, "", GB_OK, 4);
    expect_listing(t, file, "numbers", GB_OK, 1);
    expect_listing(t, file, "number", GB_OK, 0);
}

GB_TEST(backup_listing, a_flipped_bit_is_refused_before_any_line)
{
    uint8_t bytes[FILE_SIZE_MAX] = {0};
    gb_slice file = read_fixture(t, bytes);
    for (size_t i = 0; i < file.len; i++) {
        uint8_t bit = (uint8_t)(1U << (i % 8));
        bytes[i] ^= bit;
        expect_listing(t, file, "", GB_ESTORE, 0);
        bytes[i] ^= bit;
    }
}

GB_TEST(backup_listing, a_cut_in_the_first_or_the_last_entry_is_refused_before_any_line)
{
    uint8_t bytes[FILE_SIZE_MAX];
    gb_slice file = read_fixture(t, bytes);
    for (size_t i = 0; i < 32; i++) {
        expect_listing(t, gb_slice_make(bytes, i), "", GB_ESTORE, 0);
        expect_listing(t, gb_slice_make(bytes, file.len - 1 - i), "", GB_ESTORE, 0);
    }
}
