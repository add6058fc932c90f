/* SPDX-License-Identifier: Apache-2.0 */
/* own_accusations.c: publishing and retracting this node's suspicion reports. */
#include "engine/membership/own_accusations.h"

#include "engine/core/context.h"
#include "engine/core/peer.h"
#include "engine/core/peer_versions.h"
#include "engine/replication/push.h"
#include "state/map.h"

void publish_accusation(gb_engine *e, gb_slice target, const gb_accusation *accusation)
{
    gb_out value;
    gb_out_init(&value, e->allocator);
    gb_err err = gb_accusation_encode(&value, accusation);
    if (err == GB_OK) {
        know_before_change(e, e->self);
        err = gb_map_set(e->map, e->self, GB_LANE_MEMBERSHIP, gb_slice_from_str("accuse"), target,
                         GB_VALUE_BYTES, gb_slice_make(value.base, value.len), 0, e->now);
    }
    gb_out_deinit(&value);
    if (err == GB_OK) {
        push_own(e, GB_LANE_MEMBERSHIP);
    }
}

bool own_accusation(const gb_engine *e, gb_slice target, gb_accusation *out)
{
    gb_record *record =
        gb_map_get(e->self, GB_LANE_MEMBERSHIP, gb_slice_from_str("accuse"), target);
    return record != NULL && !gb_record_is_tombstone(record) &&
           gb_accusation_decode(gb_record_value(record), out) == GB_OK &&
           out->reason != GB_ACCUSE_RETRACTED;
}

void act_accuse(gb_engine *e, gb_peer *peer, const gb_action *action)
{
    gb_accusation standing;
    if (own_accusation(e, peer_name(e, peer), &standing) &&
        standing.generation == action->generation && standing.incarnation == action->incarnation &&
        standing.reason == action->reason) {
        return;
    }
    /* Who heard of a death from others comes to its own finding later, and says so at once. */
    gb_accusation accusation = {.generation = action->generation,
                                .incarnation = action->incarnation,
                                .reason = action->reason,
                                .flags = peer->status == GB_STATUS_DEAD ? GB_ACCUSE_VERDICT : 0};
    publish_accusation(e, peer_name(e, peer), &accusation);
}

void act_accuse_buried(gb_engine *e, gb_slice target, uint64_t generation, uint64_t incarnation)
{
    gb_accusation accusation = {
        .generation = generation, .incarnation = incarnation, .reason = GB_ACCUSE_UNREACHABLE};
    gb_accusation standing;
    bool is_said = own_accusation(e, target, &standing) && standing.generation == generation &&
                   standing.incarnation >= incarnation;
    if (!e->has_detector) {
        return;
    }
    if (!is_said) {
        publish_accusation(e, target, &accusation);
    }
    /* It may have buried us as well, and hears nothing of ours then, not even an accusation from
     * before the burial. A greater incarnation opens that grave. */
    if (gb_map_dispute_grave(e->map, target) || !is_said) {
        self_refute(e, e->own.incarnation);
    }
}

void act_retract(gb_engine *e, gb_slice target)
{
    gb_accusation standing;
    if (!own_accusation(e, target, &standing)) {
        return;
    }
    know_before_change(e, e->self);
    if (gb_map_delete(e->map, e->self, GB_LANE_MEMBERSHIP, gb_slice_from_str("accuse"), target,
                      e->now) == GB_OK) {
        push_own(e, GB_LANE_MEMBERSHIP);
    }
}
