/* SPDX-License-Identifier: Apache-2.0 */
/* loss.c: the rule for a lossy connection. */
#include "net/loss.h"

/* TCP doubles its timeout, so one outage of any length rarely spoils more than two periods. */
#define LOSS_BAD_PERIODS_MIN 3
#define LOSS_PERIODS 6

/* A quarter of the segments were retransmissions. The few percent of a long path stay far below. */
static bool is_bad_period(uint32_t sent, uint32_t resent)
{
    return resent >= 2 && (uint64_t)resent * 4 >= sent;
}

void gb_loss_sample(gb_loss_meter *meter, gb_os_segments segments, gb_time_us now)
{
    /* The counters wrap around. */
    bool is_bad =
        is_bad_period(segments.sent - meter->before.sent, segments.resent - meter->before.resent);
    meter->before = segments;
    meter->bad_periods = (uint8_t)((unsigned)meter->bad_periods << 1 | (is_bad ? 1u : 0u));
    unsigned bad_count = 0;
    for (unsigned i = 0; i < LOSS_PERIODS; i++) {
        bad_count += (unsigned)meter->bad_periods >> i & 1u;
    }
    if (is_bad && bad_count >= LOSS_BAD_PERIODS_MIN) {
        meter->lossy_until = now + GB_LOSS_QUIET_US;
    }
}

bool gb_loss_is_high(const gb_loss_meter *meter, gb_time_us now)
{
    return now < meter->lossy_until;
}
