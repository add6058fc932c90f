/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/messaging/channel.h"

#include "engine/overlay/dial.h"
#include "engine/replication/send_queue.h"
#include "platform/alloc.h"
#include "platform/assert.h"

/* The least window of a link, and well within the reserve of the membership lane. */
#define FRAGMENT_SIZE (16 * GB_KIB)
#define STACK_HEAD_SIZE 512

struct gb_queued_message {
    struct gb_queued_message *next;
    gb_blob *blob; /* follows `bytes`; may be NULL */
    size_t size;
    size_t sent; /* of both together */
    uint8_t bytes[];
};

gb_blob *blob_make_exempt(gb_engine *e, size_t size)
{
    gb_blob *blob = gb_alloc(e->allocator, sizeof *blob + size);
    if (blob != NULL) {
        blob->reference_count = 1;
        blob->is_exempt = true;
        blob->size = size;
    }
    return blob;
}

void blob_exempt(gb_engine *e, gb_blob *blob)
{
    GB_ASSERT(!blob->is_exempt);
    blob->is_exempt = true;
    e->calls.state->blob_bytes -= blob->size;
}

gb_blob *blob_make(gb_engine *e, gb_slice bytes)
{
    gb_blob *blob = blob_make_exempt(e, bytes.len);
    if (blob != NULL) {
        blob->is_exempt = false;
        uint8_t *at = blob->bytes;
        (void)slice_move(bytes, &at);
        e->calls.state->blob_bytes += bytes.len;
    }
    return blob;
}

void blob_release(gb_engine *e, gb_blob *blob)
{
    if (blob != NULL && --blob->reference_count == 0) {
        e->calls.state->blob_bytes -= blob->is_exempt ? 0 : blob->size;
        gb_free(e->allocator, blob);
    }
}

bool blob_fits(const gb_engine *e, size_t size)
{
    return e->calls.state->blob_bytes + size <= GB_CALL_BYTES_MAX;
}

bool channel_has_room(const gb_engine *e, const gb_link *link, size_t size)
{
    return (link == NULL || link->messages.queued_bytes + size <= GB_CALL_BYTES_MAX) &&
           e->calls.state->buffered_bytes + size <= 2 * GB_CALL_BYTES_MAX;
}

uint8_t *channel_grow(gb_out *buffer, size_t size)
{
    if (buffer->base == NULL || size > buffer->capacity - buffer->len) {
        size_t capacity = buffer->len + (size > buffer->len ? size : buffer->len) + 64;
        uint8_t *base = gb_realloc_array(buffer->allocator, buffer->base, capacity, 1);
        if (base == NULL) {
            return NULL;
        }
        buffer->base = base;
        buffer->capacity = capacity;
    }
    buffer->len += size;
    return buffer->base + buffer->len - size;
}

void gb_channel_dial(gb_engine *e, gb_peer *peer)
{
    if (peer->link == NULL && peer->dialling == NULL && !engine_is_leaving(e)) {
        (void)ring_dial(e, peer, DIAL_FOR_CALL);
    }
}

static bool can_send(const gb_engine *e, const gb_link *link)
{
    return link->state == LINK_OPEN && !link->is_doomed && feed_has_room(e, link, GB_LANE_USER);
}

static bool send_fragment(gb_engine *e, gb_link *link, bool has_more, gb_slice first,
                          gb_slice second)
{
    e->calls.state->frames_sent++;
    link_keep(e, link);
    return link_encoded(e, link, gb_message_fragment_encode(&link->out, has_more, first, second));
}

static void enqueue(gb_engine *e, gb_link *link, const gb_call_message *message, gb_blob *blob)
{
    gb_messaging *m = e->calls.state;
    size_t size = gb_call_head_size(message) + (blob == NULL ? message->tail.len : 0);
    /* Answers are stripped of their payloads at a lower limit (channel_has_room). So only a peer
     * that does not read reaches this one, and its link is closed. */
    bool fits = m->buffered_bytes + size <= 3 * GB_CALL_BYTES_MAX;
    gb_queued_message *queued = fits ? gb_alloc(e->allocator, sizeof *queued + size) : NULL;
    if (queued == NULL) {
        link_doom(link, GB_CLOSE_BY_US);
        return;
    }
    *queued = (gb_queued_message){.blob = blob, .size = size};
    gb_writer writer;
    gb_writer_init(&writer, queued->bytes, size);
    gb_call_head_write(&writer, message);
    if (blob == NULL) {
        gb_writer_bytes(&writer, message->tail);
    } else {
        blob->reference_count++;
    }
    m->buffered_bytes += sizeof *queued + size;
    link->messages.queued_bytes += sizeof *queued + size;
    *(link->messages.first == NULL ? &link->messages.first : &link->messages.last->next) = queued;
    link->messages.last = queued;
    link_touch(link);
}

void channel_send(gb_engine *e, gb_link *link, const gb_call_message *message, gb_blob *blob)
{
    if (link == NULL || link->state == LINK_CLOSING || link->is_doomed) {
        return;
    }
    size_t head_size = gb_call_head_size(message);
    if (link->messages.first != NULL || !can_send(e, link) || head_size > STACK_HEAD_SIZE ||
        head_size + message->tail.len > FRAGMENT_SIZE) {
        enqueue(e, link, message, blob);
        return;
    }
    uint8_t head[STACK_HEAD_SIZE];
    gb_writer writer;
    gb_writer_init(&writer, head, sizeof head);
    gb_call_head_write(&writer, message);
    (void)send_fragment(e, link, false, gb_slice_make(head, head_size), message->tail);
}

/* Frees the message that `at` points to. */
static void dequeue(gb_engine *e, gb_link *link, gb_queued_message **at)
{
    gb_queued_message *queued = *at;
    *at = queued->next;
    link->messages.queued_bytes -= sizeof *queued + queued->size;
    e->calls.state->buffered_bytes -= sizeof *queued + queued->size;
    blob_release(e, queued->blob);
    gb_free(e->allocator, queued);
}

void channel_withdraw(gb_engine *e, const gb_blob *blob)
{
    GB_LIST_EACH(node, &e->table.links)
    {
        gb_link *link = link_of(node);
        for (gb_queued_message **at = &link->messages.first; *at != NULL;) {
            if ((*at)->blob == blob && (*at)->sent == 0) {
                dequeue(e, link, at);
            } else {
                link->messages.last = *at;
                at = &(*at)->next;
            }
        }
    }
}

/* At most `most` bytes, from `from` on. */
static gb_slice part_of(const uint8_t *bytes, size_t size, size_t from, size_t most)
{
    return from >= size ? gb_slice_make(NULL, 0)
                        : gb_slice_make(bytes + from, size - from < most ? size - from : most);
}

void channel_feed(gb_engine *e, gb_link *link)
{
    while (link->messages.first != NULL && can_send(e, link)) {
        gb_queued_message *queued = link->messages.first;
        const gb_blob *blob = queued->blob;
        gb_slice first = part_of(queued->bytes, queued->size, queued->sent, FRAGMENT_SIZE);
        queued->sent += first.len;
        gb_slice second = blob == NULL || queued->sent < queued->size
                              ? gb_slice_make(NULL, 0)
                              : part_of(blob->bytes, blob->size, queued->sent - queued->size,
                                        FRAGMENT_SIZE - first.len);
        queued->sent += second.len;
        bool has_more = queued->sent < queued->size + (blob == NULL ? 0 : blob->size);
        if (send_fragment(e, link, has_more, first, second) && !has_more) {
            dequeue(e, link, &link->messages.first);
        }
        if (link->out.len >= GB_CHUNK_SIZE) {
            (void)effect_send(e, link);
        }
    }
}

bool channel_receive(gb_engine *e, gb_link *link, const gb_frame *frame, gb_call_message *out)
{
    gb_out *partial = &link->messages.partial;
    gb_slice bytes = frame->payload;
    link_keep(e, link);
    if (bytes.len < 2 || bytes.base[0] > GB_MESSAGE_HAS_MORE ||
        partial->len + bytes.len > GB_MESSAGE_SIZE_MAX) {
        link_fail(e, link, GB_EMALFORMED, "malformed MESSAGE");
        return false;
    }
    bool has_more = bytes.base[0] == GB_MESSAGE_HAS_MORE;
    bytes = gb_slice_make(bytes.base + 1, bytes.len - 1);
    if (has_more || partial->len > 0) {
        partial->allocator = e->allocator;
        uint8_t *at = channel_grow(partial, bytes.len);
        if (at == NULL) {
            link_fail(e, link, GB_ENOMEM, "out of memory");
            return false;
        }
        (void)slice_move(bytes, &at);
        bytes = gb_slice_make(partial->base, partial->len);
    }
    if (!has_more && gb_call_message_decode(bytes, out) != GB_OK) {
        link_fail(e, link, GB_EMALFORMED, "malformed MESSAGE");
        return false;
    }
    return !has_more;
}

void channel_consumed(gb_link *link)
{
    if (link->messages.partial.base != NULL) {
        gb_free(link->engine->allocator, link->messages.partial.base);
        link->messages.partial = (gb_out){0};
    }
}

void channel_clear(gb_engine *e, gb_link *link)
{
    while (link->messages.first != NULL) {
        dequeue(e, link, &link->messages.first);
    }
    channel_consumed(link);
}
