/* SPDX-License-Identifier: Apache-2.0 */
/* The public open functions accept options from a newer header and refuse a wrong size. */
#include "kit/kit.h"

#include <string.h>

GB_TEST(options, a_loop_opens_unless_an_unknown_option_is_set)
{
    struct {
        gb_loop_options known;
        uint64_t unknown;
    } newer = {{.size = sizeof newer}, 0};
    gb_loop *loop = NULL;
    gb_err_info info;
    expect_ok(gb_loop_open(&newer.known, &loop, &info));
    expect_ok(gb_loop_close(loop));

    newer.unknown = 1;
    expect_err(gb_loop_open(&newer.known, &loop, &info), GB_EINVAL);
    expect_not_null(strstr(info.text, "upgrade the library"));

    newer.known.size = offsetof(gb_loop_options, allocator);
    expect_err(gb_loop_open(&newer.known, &loop, &info), GB_EINVAL);
}

GB_TEST(options, a_node_opens_unless_an_unknown_option_is_set)
{
    kit k;
    kit_open(&k, t);
    struct {
        gb_node_options known;
        uint64_t unknown;
    } newer = {kit_options("a"), 0};
    newer.known.size = sizeof newer;
    gb_node *node = kit_node(&k, &newer.known);
    expect_slice(gb_node_name(node), gb_slice_from_str("a"));
    expect_ok(gb_node_close(node));

    gb_err_info info;
    newer.unknown = 1;
    expect_err(gb_node_open(k.loop, &newer.known, &node, &info), GB_EINVAL);
    expect_not_null(strstr(info.text, "upgrade the library"));

    newer.known.size = offsetof(gb_node_options, settings);
    expect_err(gb_node_open(k.loop, &newer.known, &node, &info), GB_EINVAL);
    expect_err(gb_node_open(k.loop, NULL, &node, &info), GB_EINVAL);
    kit_close(&k);
}
