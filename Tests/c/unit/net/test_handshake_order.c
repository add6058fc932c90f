/* SPDX-License-Identifier: Apache-2.0 */
/* test_handshake_order.c: the order in which a busy loop runs the steps of TLS handshakes. */
#include "net/guard.h"
#include "support/gb_test.h"

/* Returns a letter for each step in the order of running: "s" starts a dial, "c" continues. */
static gb_slice order_of(size_t starting_count, size_t continuing_count)
{
    static char letters[32];
    gb_list_node steps[sizeof letters] = {0};
    gb_loop loop = {0};
    gb_list_init(&loop.starting);
    gb_list_init(&loop.handshaking);
    for (size_t i = 0; i < starting_count + continuing_count; i++) {
        gb_list_push_back(i < starting_count ? &loop.starting : &loop.handshaking, &steps[i]);
    }
    size_t count = 0;
    for (const gb_list_node *step; (step = gb_guard_take_step(&loop)) != NULL; count++) {
        letters[count] = step < steps + starting_count ? 's' : 'c';
    }
    return gb_slice_make(letters, count);
}

GB_TEST(handshake_order, begun_handshakes_go_before_new_dials)
{
    expect_slice(order_of(4, 3), gb_slice_from_str("cccssss"));
}

GB_TEST(handshake_order, a_flood_does_not_stop_new_dials)
{
    expect_slice(order_of(2, 20), gb_slice_from_str("ccccccsccccccscccccccc"));
}
