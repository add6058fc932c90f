/* SPDX-License-Identifier: Apache-2.0 */
/* Options structs from older and newer headers than the library's. */
#include "platform/options.h"

#include "support/gb_test.h"

#include <string.h>

/* Three releases of one struct. The library under test knows the second. */
typedef struct options_v1 {
    size_t size;
    uint64_t first;
} options_v1;

typedef struct options_v2 {
    size_t size;
    uint64_t first;
    uint64_t second;
} options_v2;

typedef struct options_v3 {
    size_t size;
    uint64_t first;
    uint64_t second;
    uint8_t third[8];
} options_v3;

static gb_err copy_options(const void *given, options_v2 *out, gb_err_info *info)
{
    memset(out, 0xff, sizeof *out);
    return gb_options_copy(out, sizeof *out, given, GB_SIZE_THROUGH(options_v2, first), "open",
                           info);
}

GB_TEST(options, the_current_size_is_copied_whole)
{
    const options_v2 given = {sizeof given, 1, 2};
    options_v2 out;
    expect_ok(copy_options(&given, &out, NULL));
    expect_uint(out.first, 1);
    expect_uint(out.second, 2);
}

GB_TEST(options, fields_that_an_older_header_lacks_are_zero)
{
    /* AddressSanitizer reports a read past the end of this smaller struct. */
    const options_v1 given = {sizeof given, 1};
    options_v2 out;
    expect_ok(copy_options(&given, &out, NULL));
    expect_uint(out.size, sizeof out);
    expect_uint(out.first, 1);
    expect_uint(out.second, 0);
}

GB_TEST(options, a_newer_header_is_accepted_if_its_new_fields_are_zero)
{
    const options_v3 given = {sizeof given, 1, 2, {0}};
    options_v2 out;
    expect_ok(copy_options(&given, &out, NULL));
    expect_uint(out.size, sizeof out);
    expect_uint(out.second, 2);
}

GB_TEST(options, an_unknown_option_that_is_set_is_refused)
{
    for (size_t i = 0; i < sizeof(uint64_t); i++) {
        options_v3 given = {sizeof given, 1, 2, {0}};
        given.third[i] = 1;
        options_v2 out;
        gb_err_info info;
        expect_err(copy_options(&given, &out, &info), GB_EINVAL);
        expect_not_null(strstr(info.text, "upgrade the library"));
    }
}

GB_TEST(options, a_size_that_no_header_has_is_refused)
{
    const size_t sizes[] = {0, sizeof(options_v1) - sizeof(size_t), sizeof(options_v1) + 1,
                            GB_OPTIONS_SIZE_MAX + sizeof(size_t), SIZE_MAX};
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        const options_v2 given = {sizes[i], 1, 2};
        options_v2 out;
        gb_err_info info;
        expect_err(copy_options(&given, &out, &info), GB_EINVAL);
        expect_not_null(strstr(info.text, "set it to the sizeof"));
    }
}

GB_TEST(options, null_is_refused)
{
    options_v2 out;
    gb_err_info info;
    expect_err(copy_options(NULL, &out, &info), GB_EINVAL);
    expect_str(info.text, "open: options must not be NULL");
}
