/* SPDX-License-Identifier: Apache-2.0 */
/* channel.h: messages of any size on one link. They leave in fragments, within the link's window,
 * so that a heartbeat never waits behind more than gossip would put ahead of it. */
#ifndef GB_ENGINE_MESSAGING_CHANNEL_H
#define GB_ENGINE_MESSAGING_CHANNEL_H

#include "engine/messaging/state.h"

/* A payload that several links may be sending. It counts in `blob_bytes` unless it is exempt. */
typedef struct gb_blob {
    uint32_t reference_count;
    bool is_exempt; /* its call has a limit of its own */
    size_t size;
    uint8_t bytes[];
} gb_blob;

/* NULL without memory. */
gb_blob *blob_make(gb_engine *e, gb_slice bytes);
/* The caller fills in the bytes. NULL without memory. */
gb_blob *blob_make_exempt(gb_engine *e, size_t size);
void blob_exempt(gb_engine *e, gb_blob *blob);
/* NULL is allowed. */
void blob_release(gb_engine *e, gb_blob *blob);
/* Whether a payload of this size fits into GB_CALL_BYTES_MAX. */
bool blob_fits(const gb_engine *e, size_t size);
/* Whether an answer of this size may wait for `link` (may be NULL). One link gets half of the room,
 * so that a peer that reads slowly does not cost the others their answers. */
bool channel_has_room(const gb_engine *e, const gb_link *link, size_t size);
/* Drops the queued messages with this payload that have not begun to leave. */
void channel_withdraw(gb_engine *e, const gb_blob *blob);
/* Adds `size` bytes to a buffer, and returns them; NULL without memory. */
uint8_t *channel_grow(gb_out *buffer, size_t size);

/* Dials the member, unless it has a link or is being dialled. */
void gb_channel_dial(gb_engine *e, gb_peer *peer);
/* Sends or queues a message. `blob`, if not NULL, holds the bytes of its tail. A link that is NULL
 * or closing is ignored, and a failure closes the link. */
void channel_send(gb_engine *e, gb_link *link, const gb_call_message *message, gb_blob *blob);
/* Moves queued fragments to the link while its window has room. */
void channel_feed(gb_engine *e, gb_link *link);
/* Takes a MESSAGE frame. Returns true if it completes a valid message, which is lent until
 * channel_consumed. */
bool channel_receive(gb_engine *e, gb_link *link, const gb_frame *frame, gb_call_message *out);
void channel_consumed(gb_link *link);
void channel_clear(gb_engine *e, gb_link *link);

#endif
