/* SPDX-License-Identifier: Apache-2.0 */
/* loss.c: the rule for a lossy peer. */
#include "net/loss.h"

#include "platform/hash.h"

/* Three bad samples within this time make a peer lossy. TCP doubles its timeout, so one outage of
 * any length rarely spoils more than two. */
#define LOSS_WINDOW_US UINT64_C(18000000)
/* Closer samples show the same outage, on another connection or when this one closes. */
#define LOSS_GAP_MIN_US UINT64_C(2000000)

uint64_t gb_loss_key(gb_slice name)
{
    return gb_hash_mix(gb_hash_bytes(0, name));
}

/* A quarter of the segments were retransmissions. The few percent of a long path stay far below. */
static bool is_bad_sample(gb_os_segments added)
{
    return added.resent >= 2 && (uint64_t)added.resent * 4 >= added.sent;
}

static gb_lossy_peer *loss_entry(gb_losses *losses, uint64_t key)
{
    gb_lossy_peer *quietest = &losses->peers[0];
    for (size_t i = 0; i < GB_LOSS_PEERS_MAX; i++) {
        gb_lossy_peer *peer = &losses->peers[i];
        if (peer->key == key) {
            return peer;
        }
        quietest = peer->bad_at[0] < quietest->bad_at[0] ? peer : quietest;
    }
    *quietest = (gb_lossy_peer){.key = key};
    return quietest;
}

void gb_loss_sample(gb_losses *losses, uint64_t key, gb_os_segments added, gb_time_us now)
{
    if (!is_bad_sample(added)) {
        return;
    }
    gb_lossy_peer *peer = loss_entry(losses, key);
    if (peer->bad_at[0] != 0 && now < peer->bad_at[0] + LOSS_GAP_MIN_US) {
        return;
    }
    if (peer->bad_at[1] != 0 && now < peer->bad_at[1] + LOSS_WINDOW_US) {
        peer->lossy_until = now + GB_LOSS_QUIET_US;
    }
    peer->bad_at[1] = peer->bad_at[0];
    peer->bad_at[0] = now;
}

bool gb_loss_is_high(const gb_losses *losses, uint64_t key, gb_time_us now)
{
    for (size_t i = 0; i < GB_LOSS_PEERS_MAX; i++) {
        if (losses->peers[i].key == key) {
            return now < losses->peers[i].lossy_until;
        }
    }
    return false;
}
