/* SPDX-License-Identifier: Apache-2.0 */
/* gb_engine_open accepts options from a newer header and refuses a wrong size. */
#include <goferbroke/engine.h>

#include "support/gb_test.h"

#include <string.h>

GB_TEST(options, an_engine_opens_unless_an_unknown_option_is_set)
{
    struct {
        gb_engine_options known;
        uint64_t unknown;
    } newer = {.known = {.size = sizeof newer, .generation = 1, .instance = 1}};
    newer.known.cluster = gb_slice_from_str("test");
    newer.known.name = gb_slice_from_str("a");
    gb_engine *engine = NULL;
    gb_err_info info;
    expect_ok(gb_engine_open(&newer.known, 0, &engine, &info));
    gb_engine_close(engine);

    newer.unknown = 1;
    expect_err(gb_engine_open(&newer.known, 0, &engine, &info), GB_EINVAL);
    expect_not_null(strstr(info.text, "upgrade the library"));

    newer.known.size = offsetof(gb_engine_options, reclaim_user);
    expect_err(gb_engine_open(&newer.known, 0, &engine, &info), GB_EINVAL);
}
