/* SPDX-License-Identifier: Apache-2.0 */
/* loss.h: decides from TCP's counters whether a connection loses many packets.
 *
 * The peer's kernel acknowledges data also while its process is paused, so unlike a late heartbeat,
 * a retransmission is evidence against the network. */
#ifndef GB_NET_LOSS_H
#define GB_NET_LOSS_H

#include "runtime/loop/os.h"

#include <goferbroke/types.h>

/* The time between two samples. */
#define GB_LOSS_PERIOD_US UINT64_C(3000000)
/* How long a connection counts as lossy after the last evidence. */
#define GB_LOSS_QUIET_US UINT64_C(120000000)

/* Zero it for a new connection. */
typedef struct gb_loss_meter {
    gb_os_segments before; /* at the last sample */
    uint8_t bad_periods;   /* a bit for each of the last ones; bit 0 is the latest */
    gb_time_us lossy_until;
} gb_loss_meter;

void gb_loss_sample(gb_loss_meter *meter, gb_os_segments segments, gb_time_us now);
bool gb_loss_is_high(const gb_loss_meter *meter, gb_time_us now);

#endif
