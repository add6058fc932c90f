/* SPDX-License-Identifier: Apache-2.0 */
/* effects.c: the queue of effects, and copies of events for the host. */
#include "engine/core/effects.h"

#include "codec/calls.h"
#include "codec/out.h"
#include "engine/core/context.h"
#include "platform/assert.h"
#include "platform/alloc.h"
#include "platform/limits.h"

#include <string.h>

/* Larger buffers are kept for the next message once so much has gone out in them without a quiet
 * round. After a mere burst each link would hold one, and leave a gap in the heap later. */
#define ENGINE_STREAM_BYTES ((uint64_t)512 * 1024)
/* A queued batch takes further events of its sender up to this size. */
#define BATCH_GROWTH_MAX (32 * GB_KIB)

gb_queued_effect *effect_add(gb_engine *e)
{
    if (e->output.effect_count == e->output.effect_capacity) {
        uint32_t capacity = e->output.effect_capacity == 0 ? 16 : e->output.effect_capacity * 2;
        gb_queued_effect *effects =
            gb_realloc_array(e->allocator, e->output.effects, capacity, sizeof *effects);
        if (effects == NULL) {
            return NULL;
        }
        e->output.effects = effects;
        e->output.effect_capacity = capacity;
    }
    gb_queued_effect *effect = &e->output.effects[e->output.effect_count];
    memset(effect, 0, sizeof *effect);
    e->output.effect_count++;
    return effect;
}

gb_event event_make(const gb_engine *e, uint32_t kind)
{
    gb_event event;
    memset(&event, 0, sizeof event);
    event.kind = kind;
    event.time_us = e->now;
    return event;
}

static void copy_slice(gb_slice *slice, uint8_t **at)
{
    if (slice->len > 0) {
        memcpy(*at, slice->base, slice->len);
    }
    slice->base = *at;
    *at += slice->len;
}

static size_t event_bytes(const gb_event *event)
{
    return event->name.len + event->accuser.len + event->text.len + event->host.len +
           event->payload.len + event->context.len;
}

static gb_event *event_alloc(gb_engine *e, size_t bytes)
{
    if (bytes > ENGINE_EVENT_BYTES) {
        return gb_alloc(e->allocator, sizeof(gb_event) + bytes);
    }
    if (e->output.spare_event_count == 0) {
        return gb_alloc(e->allocator, sizeof(gb_event) + ENGINE_EVENT_BYTES);
    }
    e->output.spare_event_count--;
    return e->output.spare_events[e->output.spare_event_count];
}

static gb_event *event_copy(gb_engine *e, const gb_event *event)
{
    gb_event *copy = event_alloc(e, event_bytes(event));
    if (copy == NULL) {
        return NULL;
    }
    *copy = *event;
    uint8_t *at = (uint8_t *)(copy + 1);
    copy_slice(&copy->name, &at);
    copy_slice(&copy->accuser, &at);
    copy_slice(&copy->text, &at);
    copy_slice(&copy->host, &at);
    copy_slice(&copy->payload, &at);
    copy_slice(&copy->context, &at);
    if (copy->record != NULL) {
        (void)gb_record_ref(copy->record);
    }
    if (copy->before != NULL) {
        (void)gb_record_ref(copy->before);
    }
    return copy;
}

void event_free(gb_engine *e, gb_event *event)
{
    if (event == NULL) {
        return;
    }
    gb_record_release(e->allocator, event->record);
    gb_record_release(e->allocator, event->before);
    if (event_bytes(event) > ENGINE_EVENT_BYTES ||
        e->output.spare_event_count == ENGINE_EVENTS_KEPT) {
        gb_free(e->allocator, event);
        return;
    }
    e->output.spare_events[e->output.spare_event_count] = event;
    e->output.spare_event_count++;
}

void effect_notify(gb_engine *e, const gb_event *event)
{
    gb_event *copy = event_copy(e, event);
    gb_queued_effect *effect = copy == NULL ? NULL : effect_add(e);
    if (effect == NULL) {
        event_free(e, copy);
        e->output.events_lost++; /* told as GB_EVENT_LAGGED when there is memory again */
        return;
    }
    effect->kind = GB_EFFECT_NOTIFY;
    effect->event = copy;
}

/* The last effect, if it is a batch of this sender that can still grow. */
static gb_queued_effect *open_batch(const gb_engine *e, gb_slice sender, uint64_t generation)
{
    if (e->output.effect_count == e->output.effect_head) {
        return NULL;
    }
    gb_queued_effect *last = &e->output.effects[e->output.effect_count - 1];
    if (last->kind != ENGINE_EFFECT_BATCH || last->batch_offset > 0 ||
        last->buffer.len >= BATCH_GROWTH_MAX) {
        return NULL;
    }
    const gb_event *event = last->event;
    bool is_alike = event->time_us == e->now && event->generation == generation &&
                    gb_slice_equal(event->name, sender);
    return is_alike ? last : NULL;
}

/* NULL without memory. */
static gb_queued_effect *add_batch(gb_engine *e, gb_slice sender, uint64_t generation)
{
    gb_event model = event_make(e, GB_EVENT_USER);
    model.name = sender;
    model.generation = generation;
    gb_event *event = event_copy(e, &model);
    gb_queued_effect *batch = event == NULL ? NULL : effect_add(e);
    if (batch == NULL) {
        event_free(e, event);
        return NULL;
    }
    batch->kind = ENGINE_EFFECT_BATCH;
    batch->event = event;
    gb_out_init(&batch->buffer, e->allocator);
    return batch;
}

bool effect_notify_batch(gb_engine *e, gb_slice sender, uint64_t generation, gb_slice entries)
{
    if (entries.len == 0) {
        return true;
    }
    gb_queued_effect *batch = open_batch(e, sender, generation);
    if (batch == NULL) {
        batch = add_batch(e, sender, generation);
    }
    if (batch == NULL || gb_out_reserve(&batch->buffer, entries.len) != GB_OK) {
        return false;
    }
    memcpy(batch->buffer.base + batch->buffer.len, entries.base, entries.len);
    batch->buffer.len += entries.len;
    return true;
}

bool effect_unpack(gb_engine *e, gb_queued_effect *batch, gb_effect *out)
{
    GB_ASSERT(batch->kind == ENGINE_EFFECT_BATCH && batch->batch_offset <= batch->buffer.len);
    if (batch->batch_offset == batch->buffer.len) {
        gb_free(e->allocator, batch->event);
        gb_out_deinit(&batch->buffer);
        return false;
    }
    gb_reader reader;
    gb_reader_init(&reader, gb_slice_make(batch->buffer.base + batch->batch_offset,
                                          batch->buffer.len - batch->batch_offset));
    gb_batch_entry entry;
    gb_batch_entry_read(&reader, &entry);
    GB_ASSERT(reader.err == GB_OK);
    batch->batch_offset = (uint32_t)(batch->buffer.len - gb_reader_remaining(&reader));
    batch->event->count = entry.number;
    batch->event->text = entry.topic;
    batch->event->context = entry.context;
    batch->event->payload = entry.payload;
    *out = (gb_effect){.kind = GB_EFFECT_NOTIFY, .event = batch->event};
    return true;
}

bool effect_close(gb_engine *e, uint64_t link)
{
    gb_queued_effect *effect = effect_add(e);
    if (effect == NULL) {
        return false;
    }
    effect->kind = GB_EFFECT_CLOSE;
    effect->link = link;
    return true;
}

void gb_engine_recycle(gb_engine *e, gb_out *buffer)
{
    size_t most =
        e->output.bulk_bytes < ENGINE_STREAM_BYTES ? ENGINE_QUIET_KEPT : 2 * GB_CHUNK_SIZE;
    if (buffer->base != NULL && e->output.spare_count < ENGINE_BUFFERS_KEPT &&
        buffer->capacity <= most) {
        gb_out_clear(buffer);
        e->output.spare[e->output.spare_count] = *buffer;
        e->output.spare_count++;
    } else {
        gb_out_deinit(buffer);
    }
    memset(buffer, 0, sizeof *buffer);
}

void effects_trim(gb_engine *e)
{
    if (e->tree.graft_count == 0 && e->tree.graft_capacity > 64) {
        gb_free(e->allocator, e->tree.grafts);
        e->tree.grafts = NULL;
        e->tree.graft_capacity = 0;
    }
    if (e->now < e->output.bulk_at + e->settings.gossip_interval_us) {
        return;
    }
    e->output.bulk_bytes = 0;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < e->output.spare_count; i++) {
        if (e->output.spare[i].capacity > ENGINE_QUIET_KEPT || kept == ENGINE_QUIET_BUFFERS) {
            gb_out_deinit(&e->output.spare[i]);
        } else {
            e->output.spare[kept] = e->output.spare[i];
            kept++;
        }
    }
    e->output.spare_count = kept;
}

void effects_deinit(gb_engine *e)
{
    event_free(e, e->output.lent_event);
    for (uint32_t i = e->output.effect_head; i < e->output.effect_count; i++) {
        event_free(e, e->output.effects[i].event);
        if (e->output.effects[i].buffer.base != NULL) {
            gb_out_deinit(&e->output.effects[i].buffer);
        }
    }
    for (uint32_t i = 0; i < e->output.spare_count; i++) {
        gb_out_deinit(&e->output.spare[i]);
    }
    for (uint32_t i = 0; i < e->output.spare_event_count; i++) {
        gb_free(e->allocator, e->output.spare_events[i]);
    }
    gb_free(e->allocator, e->output.effects);
}
