/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/tunnels.h"

#include "engine/driver.h"

static bool consume(gb_engine *e, gb_effect *effect)
{
    gb_slice bytes = gb_slice_make(effect->buffer.base, effect->buffer.len);
    switch (effect->kind) {
    case GB_EFFECT_SEND:
        return tunnel_write(e, effect->link, bytes, bytes.len);
    case GB_EFFECT_CLOSE:
        return tunnel_end(e, effect->link);
    case GB_EFFECT_TUNNEL_DIALLED:
        gb_engine_connected(e, e->now, effect->link);
        return true;
    case GB_EFFECT_TUNNEL_DATA:
        gb_engine_received(e, e->now, effect->link, bytes);
        return true;
    case GB_EFFECT_TUNNEL_LOST:
        gb_engine_closed(e, e->now, effect->link, GB_CLOSE_RELAY, gb_slice_make(NULL, 0));
        return true;
    default:
        return effect->kind == GB_EFFECT_TUNNEL_ACCEPTED;
    }
}

bool tunnels_consume(gb_engine *e, gb_effect *effect)
{
    if (e->nat.is_wrapped || !consume(e, effect)) {
        return false;
    }
    gb_engine_recycle(e, &effect->buffer);
    e->nat.needs_flush = true;
    return true;
}

bool tunnels_flush(gb_engine *e)
{
    e->nat.needs_flush = false;
    gb_engine_flush(e, e->now);
    return e->output.effect_head < e->output.effect_count;
}

void gb_engine_wrap_tunnels(gb_engine *e)
{
    e->nat.is_wrapped = true;
}

void gb_engine_tunnel_send(gb_engine *e, gb_time_us now, uint64_t link, gb_slice bytes, size_t owed)
{
    engine_at(e, now);
    (void)tunnel_write(e, link, bytes, owed);
}

void gb_engine_tunnel_close(gb_engine *e, gb_time_us now, uint64_t link)
{
    engine_at(e, now);
    (void)tunnel_end(e, link);
}

void gb_engine_read_traversal(const gb_engine *e, gb_traversal_status *out)
{
    bool is_behind_nat = peer_at(e, e->self->slot)->is_behind_nat;
    *out = (gb_traversal_status){.observed = is_behind_nat ? e->nat.observed : "",
                                 .relayed_bytes = e->nat.relayed_bytes,
                                 .relayed_links = e->nat.relayed_count};
}
