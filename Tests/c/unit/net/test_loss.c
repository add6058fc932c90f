/* SPDX-License-Identifier: Apache-2.0 */
/* When a peer counts as lossy, in virtual time. */
#include "support/gb_test.h"

#include "net/loss.h"

#define PEER 7

typedef struct metered_link {
    gb_losses losses;
    gb_time_us now;
} metered_link;

/* Returns whether the link is lossy after a period with these new segments and retransmissions. */
static bool pass_period(metered_link *link, uint32_t fresh, uint32_t resent)
{
    link->now += GB_LOSS_PERIOD_US;
    const gb_os_segments added = {.sent = fresh + resent, .resent = resent};
    gb_loss_sample(&link->losses, PEER, added, link->now);
    return gb_loss_is_high(&link->losses, PEER, link->now);
}

GB_TEST(loss, a_flapping_link_is_lossy_until_it_has_been_quiet)
{
    metered_link link = {0};
    for (int flap = 1; flap <= 3; flap++) {
        expect_int(pass_period(&link, 1, 4), flap == 3);
        expect_int(pass_period(&link, 6, 0), flap == 3);
    }
    while (link.now < 4 * GB_LOSS_PERIOD_US + GB_LOSS_QUIET_US) {
        expect_int(pass_period(&link, 6, 0), true);
    }
    expect_int(pass_period(&link, 6, 0), false);
}

GB_TEST(loss, one_outage_is_not_loss)
{
    metered_link link = {0};
    const uint32_t retransmissions[] = {3, 2, 1, 0, 1, 0, 0, 0, 1};
    for (size_t i = 0; i < sizeof retransmissions / sizeof retransmissions[0]; i++) {
        expect_int(pass_period(&link, 0, retransmissions[i]), false);
    }
}

GB_TEST(loss, samples_add_up_only_for_one_peer_and_separate_moments)
{
    gb_losses losses = {0};
    const gb_os_segments bad = {.sent = 4, .resent = 3};
    for (uint64_t key = 1; key <= UINT64_C(2) * GB_LOSS_PEERS_MAX; key++) {
        gb_time_us now = key * GB_LOSS_PERIOD_US;
        for (int connection = 0; connection < 3; connection++) {
            gb_loss_sample(&losses, key, bad, now);
        }
        expect_int(gb_loss_is_high(&losses, key, now), false);
    }
}

GB_TEST(loss, an_hour_at_two_percent_each_way_is_not_loss)
{
    const uint32_t loads[] = {3, 6, 20, 1000};
    uint32_t random = 1;
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        metered_link link = {0};
        for (int period = 0; period < 1200; period++) {
            uint32_t resent = 0;
            for (uint32_t segment = 0; segment < loads[i] + resent; segment++) {
                random = random * 1664525u + 1013904223u;
                resent += (random >> 16) % 100 < 4 ? 1 : 0;
            }
            expect_int(pass_period(&link, loads[i], resent), false);
        }
    }
}
