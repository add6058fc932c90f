/* SPDX-License-Identifier: Apache-2.0 */
/* client.c: sending frames to clients. */
#include <goferbroke/engine.h>

#include "engine/core/context.h"
#include "engine/core/link.h"

gb_err gb_engine_client_send(gb_engine *e, gb_time_us now, uint64_t id, uint8_t frame_type,
                             uint32_t request_id, gb_slice payload)
{
    engine_at(e, now);
    gb_link *link = link_find(e, id);
    if (link == NULL || link->state != LINK_OPEN || link->role != GB_ROLE_CLIENT ||
        link->is_doomed) {
        return GB_ECLOSED;
    }
    if (link->queued + link->out.len > e->settings.link_queue_max) {
        return GB_EFULL;
    }
    gb_err err = gb_client_frame_encode(&link->out, frame_type, request_id, payload);
    if (err == GB_OK) {
        bool is_last = frame_type == GB_FRAME_CLIENT_RESPONSE && link->requests_open > 0;
        link->requests_open -= is_last ? 1 : 0;
        link_touch(link);
    }
    return err;
}
