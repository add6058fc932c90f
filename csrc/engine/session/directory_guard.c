/* SPDX-License-Identifier: Apache-2.0 */
/* directory_guard.c: see directory_guard.h.
 *
 * Members that lost their directories may have started again under a new id. They differ from
 * another cluster only in that the guarded side remembers their addresses. */
#include "engine/session/directory_guard.h"

#include "engine/core/addresses.h"
#include "engine/core/peer.h"
#include "engine/shared/values.h"
#include "platform/bytes.h"
#include "platform/hash.h"

/* How long a tentative node waits for its stored addresses, and for the values of a member. */
#define FORMER_CLUSTER_WAIT ENGINE_S
#define FORMER_VALUES_WAIT (3 * ENGINE_S)

static bool has_values(const gb_engine *e)
{
    return gb_values_of(e) != NULL && gb_values_of(e)->table.count > 0;
}

static bool is_formed(const gb_engine *e)
{
    return e->join.has_met_cluster || e->now >= e->join.founded_at;
}

/* A member's name has port 0. */
static uint32_t hash_of(gb_slice text, uint16_t port)
{
    return (uint32_t)gb_fnv1a(GB_FNV1A_BASIS ^ ((uint64_t)port << 8), text);
}

void gb_guard_restore(gb_engine *e, const gb_address *addresses, uint32_t count)
{
    e->identity.has_old_ids = e->identity.was_restored;
    e->identity.has_stored_values = has_values(e);
    e->identity.is_guarded = has_values(e) && e->identity.was_restored;
    e->identity.stays_until = count > 0 ? e->now + FORMER_CLUSTER_WAIT : 0;
    e->identity.former_count = count < ENGINE_FORMER_MAX ? count : ENGINE_FORMER_MAX;
    for (uint32_t i = 0; i < e->identity.former_count; i++) {
        e->identity.former[i] = hash_of(addresses[i].host, addresses[i].port);
    }
}

bool gb_guard_is_cluster_of_one(const gb_engine *e)
{
    return (e->features & GB_FEATURE_CLUSTER_ID) != 0 && e->identity.ids.count == 0 &&
           e->join.is_joined && !e->join.has_met_member && e->identity.former_count == 0 &&
           has_values(e);
}

bool gb_guard_is_new(const gb_engine *e)
{
    return !e->identity.has_met_values && !(is_formed(e) && has_values(e));
}

bool gb_guard_is_on(const gb_engine *e)
{
    return e->identity.is_guarded ||
           (e->identity.has_old_ids && e->join.has_met_member && has_values(e));
}

bool gb_guard_is_tentative(const gb_engine *e)
{
    return e->identity.has_old_ids && !gb_guard_is_on(e);
}

/* Members of earlier releases always seem to have values, so only their arrival guards a node. */
static bool awaits_values(const gb_engine *e)
{
    return gb_guard_is_tentative(e) && e->identity.has_met_values &&
           (!e->sync.is_synced || e->now < e->identity.stays_until);
}

bool gb_guard_may_move(const gb_engine *e)
{
    return gb_guard_is_tentative(e) && e->now >= e->identity.stays_until && !awaits_values(e);
}

bool gb_guard_may_follow(const gb_engine *e)
{
    return !e->identity.has_moved && !gb_guard_is_on(e) &&
           (e->identity.has_old_ids ? !awaits_values(e) : gb_guard_is_new(e));
}

bool gb_guard_is_move(const gb_engine *e, const gb_identity *theirs)
{
    /* A group without values that dials this node joins this node's cluster instead. */
    bool joins_us =
        theirs->is_to_seed && theirs->is_new && !theirs->is_guarded && !theirs->has_moved;
    return gb_guard_is_tentative(e) && !e->identity.has_moved && !joins_us &&
           theirs->ids.count > 0 && !gb_cluster_ids_intersect(&e->identity.ids, &theirs->ids);
}

void gb_guard_meet(gb_engine *e, const gb_identity *theirs)
{
    if (e->identity.ids.count == 0 && theirs->is_tentative) {
        e->identity.has_old_ids = true;
        e->identity.stays_until = e->now + FORMER_CLUSTER_WAIT;
    }
    if (!theirs->is_new) {
        e->identity.has_met_values = true;
        e->identity.stays_until = e->now + FORMER_VALUES_WAIT;
    }
    /* Otherwise a new member would carry the values to the cluster of its next seed. */
    e->identity.is_guarded = e->identity.is_guarded || theirs->is_guarded;
}

gb_slice gb_guard_former_members(const gb_engine *e, uint8_t memory[GB_IDENTITY_FORMER_SIZE_MAX])
{
    gb_writer writer;
    gb_writer_init(&writer, memory, GB_IDENTITY_FORMER_SIZE_MAX);
    size_t size = 4 * (size_t)e->identity.former_count;
    for (uint32_t i = 0; i < e->identity.former_count; i++) {
        gb_writer_be32(&writer, e->identity.former[i]);
    }
    for (uint32_t slot = 0; slot < e->members.peer_count && size + 8 <= GB_IDENTITY_FORMER_SIZE_MAX;
         slot++) {
        const gb_peer *peer = e->members.peers[slot];
        gb_node_record record;
        const gb_address *addresses;
        if (peer != NULL && peer->has_record && !peer_is_self(e, peer) &&
            (!peer_is_live(peer) || peer->is_link_lost || peer->dial_failures > 0) &&
            peer_addresses(e, peer, &record, &addresses) > 0) {
            gb_writer_be32(&writer, hash_of(addresses[0].host, addresses[0].port));
            gb_writer_be32(&writer, hash_of(peer_name(e, peer), 0));
            size += 8;
        }
    }
    return gb_slice_make(memory, size);
}

static bool has_hash(gb_slice former, uint32_t hash)
{
    gb_reader reader;
    gb_reader_init(&reader, former);
    for (size_t i = 0; i < former.len / 4; i++) {
        if (gb_reader_be32(&reader) == hash) {
            return true;
        }
    }
    return false;
}

static bool has_address(gb_slice former, const gb_address *addresses, uint8_t count)
{
    for (uint8_t i = 0; i < count; i++) {
        if (has_hash(former, hash_of(addresses[i].host, addresses[i].port))) {
            return true;
        }
    }
    return false;
}

bool gb_guard_refuses(const gb_engine *e, const gb_hello *hello, const gb_identity *theirs)
{
    bool has_directory = theirs->is_guarded || theirs->is_tentative;
    if ((has_directory || !theirs->is_new) &&
        gb_cluster_ids_intersect(&e->identity.abandoned, &theirs->ids)) {
        return true;
    }
    if (theirs->is_tentative && gb_guard_is_tentative(e)) {
        return true;
    }
    if (gb_guard_is_on(e) || awaits_values(e)) {
        uint8_t memory[GB_IDENTITY_FORMER_SIZE_MAX];
        return has_directory ||
               !(theirs->is_new || has_address(gb_guard_former_members(e, memory), hello->addresses,
                                               hello->address_count));
    }
    /* This node was the caller's seed, and has been emptied and moved to another cluster. */
    if (theirs->is_to_known_seed && !theirs->is_new && e->identity.has_joined_values) {
        return true;
    }
    if (!has_directory || has_address(theirs->former, e->addresses, e->address_count)) {
        return false;
    }
    if (e->identity.ids.count > 0) {
        return is_formed(e);
    }
    /* Values that were stored without ids are how an operator asks for the merge. Two clusters
     * often have the same names, so a name counts only here, for a seed with a new address. */
    return gb_guard_is_cluster_of_one(e) && !e->identity.has_stored_values &&
           !has_hash(theirs->former, hash_of(engine_name(e), 0));
}
