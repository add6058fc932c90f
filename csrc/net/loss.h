/* SPDX-License-Identifier: Apache-2.0 */
/* loss.h: decides from TCP's counters whether many packets to a peer are lost.
 *
 * The peer's kernel acknowledges data also while its process is paused, so unlike a late heartbeat,
 * a retransmission is evidence against the network. The evidence is kept by peer, because a bad
 * network also breaks connections. */
#ifndef GB_NET_LOSS_H
#define GB_NET_LOSS_H

#include "runtime/loop/os.h"

#include <goferbroke/types.h>

/* The time between two samples of a connection. */
#define GB_LOSS_PERIOD_US UINT64_C(3000000)
/* How long a peer counts as lossy after the last evidence. */
#define GB_LOSS_QUIET_US UINT64_C(120000000)
#define GB_LOSS_PEERS_MAX 32

typedef struct gb_lossy_peer {
    uint64_t key;
    gb_time_us bad_at[2]; /* the last bad samples, latest first; 0: none */
    gb_time_us lossy_until;
} gb_lossy_peer;

/* Zero it. A new peer replaces the one that has been without a bad sample for longest. */
typedef struct gb_losses {
    gb_lossy_peer peers[GB_LOSS_PEERS_MAX];
} gb_losses;

/* What stands for a member's name in the other functions. */
uint64_t gb_loss_key(gb_slice name);
/* `added` has the segments of one connection since its last sample. */
void gb_loss_sample(gb_losses *losses, uint64_t key, gb_os_segments added, gb_time_us now);
bool gb_loss_is_high(const gb_losses *losses, uint64_t key, gb_time_us now);

#endif
