/* SPDX-License-Identifier: Apache-2.0 */
/* send_queue.h: the queue of lanes that a link still has to send; the data stays in the map. */
#ifndef GB_ENGINE_REPLICATION_SEND_QUEUE_H
#define GB_ENGINE_REPLICATION_SEND_QUEUE_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"
#include "platform/limits.h"
#include "state/map.h"

/* Put a lane of a participant into the link's feed. */
bool feed_enqueue(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane,
                  bool is_pulled, uint64_t floor);
/* Write as much as the link may take now. */
void feed_link(gb_engine *e, gb_link *link);
/* Says that no more of the lane follows without a request. The link must have GB_FEATURE_PAUSE. */
void gb_feed_send_paused(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane,
                         size_t withheld_size);
/* Handles OFFER-ACK: the lane that has waited longest returns to the feed. */
void gb_feed_offer_answered(gb_engine *e, gb_link *link, const gb_frame *frame);
bool feed_is_empty(const gb_link *link);
bool feed_has_room(const gb_engine *e, const gb_link *link, gb_lane lane);
/* So much has left: the window follows the network. */
void feed_drained(const gb_engine *e, gb_link *link, size_t byte_count);
/* How large a message may be, but for a single value. */
static inline size_t feed_chunk_size(const gb_link *link)
{
    return link->sending.window < GB_CHUNK_SIZE ? link->sending.window : GB_CHUNK_SIZE;
}

#endif
