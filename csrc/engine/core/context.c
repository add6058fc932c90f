/* SPDX-License-Identifier: Apache-2.0 */
/* context.c: the state of one engine, and helpers for its clock and identity. */
#include "engine/core/context.h"

#include "engine/core/base.h"
#include "engine/core/link.h"
#include "engine/core/peer.h"
#include "platform/alloc.h"
#include "state/map.h"

#include <stdio.h>
#include <string.h>

/* Ticks begin at one of so many moments of their interval: engines that share a clock, as those of
 * one loop do, are awake together. */
#define ENGINE_TICK_PHASES 8u

void engine_at(gb_engine *e, gb_time_us now)
{
    /* A driver's clock that steps back is a bug of ours, yet no reason to judge peers by it. */
    if (now > e->now) {
        e->now = now;
    }
}

uint32_t engine_request_no(gb_engine *e)
{
    e->request_no++;
    if (e->request_no == 0) {
        e->request_no = 1; /* 0 means: no answer expected */
    }
    return e->request_no;
}

gb_slice engine_name(const gb_engine *e)
{
    return gb_participant_name(e->self);
}

gb_address *engine_copy_addresses(const gb_engine *e, const gb_address *addresses, uint8_t count)
{
    size_t size = sizeof(gb_address) * count;
    for (uint8_t i = 0; i < count; i++) {
        size += addresses[i].host.len;
    }
    gb_address *copy = gb_alloc(e->allocator, size == 0 ? 1 : size);
    if (copy == NULL) {
        return NULL;
    }
    uint8_t *bytes = (uint8_t *)(copy + count);
    for (uint8_t i = 0; i < count; i++) {
        copy[i] = addresses[i];
        if (copy[i].scope == 0) {
            copy[i].scope = GB_SCOPE_PRIVATE; /* not stated: reachable in the same network */
        }
        copy[i].host.base = bytes;
        if (addresses[i].host.len > 0) {
            memcpy(bytes, addresses[i].host.base, addresses[i].host.len);
        }
        bytes += addresses[i].host.len;
    }
    return copy;
}

bool engine_is_own_address(const gb_engine *e, gb_slice host, uint16_t port)
{
    for (uint8_t i = 0; i < e->address_count; i++) {
        if (e->addresses[i].port == port && gb_slice_equal(e->addresses[i].host, host)) {
            return true;
        }
    }
    return false;
}

gb_err engine_reserve_slots(gb_engine *e, uint32_t slot_end)
{
    if (slot_end > e->members.peer_count) {
        uint32_t count = slot_end < 16 ? 16 : slot_end + slot_end / 4;
        gb_peer **peers = gb_realloc_array(e->allocator, e->members.peers, count, sizeof *peers);
        if (peers == NULL) {
            return GB_ENOMEM;
        }
        memset(peers + e->members.peer_count, 0, (count - e->members.peer_count) * sizeof *peers);
        e->members.peers = peers;
        e->members.peer_count = count;
    }
    if (e->members.peer_count > e->digest.stamp_count) {
        uint32_t *stamps =
            gb_realloc_array(e->allocator, e->digest.stamps, e->members.peer_count, sizeof *stamps);
        if (stamps == NULL) {
            return GB_ENOMEM;
        }
        memset(stamps + e->digest.stamp_count, 0,
               (e->members.peer_count - e->digest.stamp_count) * sizeof *stamps);
        e->digest.stamps = stamps;
        e->digest.stamp_count = e->members.peer_count;
    }
    if (!e->has_detector && e->members.peer_count > e->adoption.verdict_capacity) {
        gb_verdict *verdicts = gb_realloc_array(e->allocator, e->adoption.verdicts,
                                                e->members.peer_count, sizeof *verdicts);
        if (verdicts == NULL) {
            return GB_ENOMEM;
        }
        for (uint32_t slot = e->adoption.verdict_capacity; slot < e->members.peer_count; slot++) {
            verdicts[slot] = (gb_verdict){.since = GB_NO_TIME};
        }
        e->adoption.verdicts = verdicts;
        e->adoption.verdict_capacity = e->members.peer_count;
    }
    if (e->members.peer_count > e->scratch_capacity) {
        uint32_t *scratch =
            gb_realloc_array(e->allocator, e->scratch, e->members.peer_count, sizeof *scratch);
        if (scratch == NULL) {
            return GB_ENOMEM;
        }
        e->scratch = scratch;
        e->scratch_capacity = e->members.peer_count;
    }
    return GB_OK;
}

gb_time_us engine_next_tick(const gb_engine *e, gb_time_us now)
{
    uint64_t grid = e->tick_us / ENGINE_TICK_PHASES;
    return (now + e->tick_us) / grid * grid;
}

gb_time_us engine_after(const gb_engine *e, uint64_t pause, uint64_t interval)
{
    if (!e->has_detector || interval % e->tick_us != 0) {
        return e->now + pause;
    }
    gb_time_us last_tick = e->agenda[JOB_DETECTOR_TICK] - e->tick_us;
    uint64_t ticks = (e->now + pause - last_tick + e->tick_us / 2) / e->tick_us;
    return last_tick + ticks * e->tick_us;
}

void gb_engine_note_renewal(gb_engine *e, const gb_link *link, const char *reason)
{
    char peer[2 * GB_NAME_SIZE_MAX] = "";
    if (link != NULL && link->peer != NULL) {
        gb_slice name = peer_name(e, link->peer);
        (void)snprintf(peer, sizeof peer, "%.*s", (int)name.len, (const char *)name.base);
    } else if (link != NULL && link->dial.dial_host != NULL) {
        /* A REJECT does not name its sender. */
        (void)snprintf(peer, sizeof peer, "%s port %u", link->dial.dial_host,
                       (unsigned)link->dial.dial_port);
    }
    gb_free(e->allocator, e->own.renewal.peer);
    e->own.renewal.peer = gb_alloc_copy(e->allocator, peer, strlen(peer) + 1);
    e->own.renewal.reason = reason;
}

void engine_want_generation(gb_engine *e, uint64_t generation)
{
    /* In steps, whatever is asked for: others can follow. Who claims more asks again. */
    uint64_t most = e->self->generation + 2 * ENGINE_GENERATION_LEAP_MAX;
    most = most < ENGINE_LIFE_MAX ? most : ENGINE_LIFE_MAX;
    generation = generation < most ? generation : most;
    if (generation > e->own.renew_generation) {
        e->own.renew_generation = generation;
    }
}

void self_refute(gb_engine *e, uint64_t incarnation)
{
    if (incarnation >= e->own.refute_incarnation) {
        e->own.refute_incarnation = incarnation + 1;
    }
}
