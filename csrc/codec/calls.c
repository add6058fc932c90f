/* SPDX-License-Identifier: Apache-2.0 */
#include "codec/calls.h"

#include "codec/fields.h"
#include "codec/out.h"

#define TIMEOUT_MAX_US UINT64_C(86400000000)
#define CONTEXT_SIZE_MAX 1024

/* An outcome is its position here. */
static const gb_err outcomes[] = {GB_OK,          GB_EHANDLER, GB_ENO_HANDLER,
                                  GB_EOVERLOADED, GB_EDIED,    GB_EANSWER_LOST};
#define OUTCOME_COUNT (sizeof outcomes / sizeof outcomes[0])

/* ---- Routes ---------------------------------------------------------------------------------- */

static uint64_t target_field(const gb_route_node *node)
{
    return node->target == GB_ROUTE_NO_TARGET ? 0 : (uint64_t)node->target + 1;
}

size_t gb_route_head_size(const gb_route_node *node)
{
    return gb_writer_slice_size(node->name.len) + gb_varint_size(node->generation) +
           gb_varint_size(target_field(node)) + gb_varint_size(node->children.len);
}

void gb_route_head_write(gb_writer *writer, const gb_route_node *node)
{
    gb_writer_slice(writer, node->name);
    gb_writer_varint(writer, node->generation);
    gb_writer_varint(writer, target_field(node));
    gb_writer_varint(writer, node->children.len);
}

void gb_route_node_read(gb_reader *reader, gb_route_node *out)
{
    out->name = gb_read_name(reader);
    out->generation = gb_read_positive(reader);
    uint32_t target = (uint32_t)gb_read_varint(reader, UINT32_MAX);
    out->target = target == 0 ? GB_ROUTE_NO_TARGET : target - 1;
    out->children = gb_read_bytes(reader, GB_MESSAGE_SIZE_MAX, GB_EMALFORMED);
}

static bool route_is_valid(gb_slice route)
{
    gb_reader reader;
    gb_route_node node;
    gb_reader_init(&reader, route);
    gb_route_node_read(&reader, &node);
    if (reader.err != GB_OK || gb_reader_remaining(&reader) != 0) {
        return false;
    }
    gb_reader_init(&reader, node.children);
    for (uint32_t count = 0; reader.err == GB_OK && gb_reader_remaining(&reader) > 0; count++) {
        if (count == GB_LINKS_MAX) {
            return false;
        }
        gb_route_node_read(&reader, &node);
    }
    return reader.err == GB_OK;
}

/* ---- Answers --------------------------------------------------------------------------------- */

size_t gb_answer_entry_size(const gb_answer_entry *entry)
{
    return gb_varint_size(entry->target) + 1 + gb_writer_slice_size(entry->payload.len);
}

void gb_answer_entry_write(gb_writer *writer, const gb_answer_entry *entry)
{
    uint8_t outcome = 0;
    while (outcome < OUTCOME_COUNT - 1 && outcomes[outcome] != entry->code) {
        outcome++;
    }
    gb_writer_varint(writer, entry->target);
    gb_writer_u8(writer, outcome);
    gb_writer_slice(writer, entry->payload);
}

void gb_answer_entry_read(gb_reader *reader, gb_answer_entry *out)
{
    out->target = (uint32_t)gb_read_varint(reader, UINT32_MAX - 1);
    uint8_t outcome = gb_reader_u8(reader);
    /* An outcome of a later release says nothing about whether the handler ran. */
    out->code = outcome < OUTCOME_COUNT ? outcomes[outcome] : GB_EANSWER_LOST;
    out->payload = gb_read_bytes(reader, GB_VALUE_SIZE_MAX, GB_EMALFORMED);
}

/* ---- Batches --------------------------------------------------------------------------------- */

size_t gb_batch_entry_size(const gb_batch_entry *entry)
{
    return gb_varint_size(entry->number) + gb_writer_slice_size(entry->topic.len) +
           gb_writer_slice_size(entry->context.len) + gb_writer_slice_size(entry->payload.len);
}

void gb_batch_entry_write(gb_writer *writer, const gb_batch_entry *entry)
{
    gb_writer_varint(writer, entry->number);
    gb_writer_slice(writer, entry->topic);
    gb_writer_slice(writer, entry->context);
    gb_writer_slice(writer, entry->payload);
}

void gb_batch_entry_read(gb_reader *reader, gb_batch_entry *out)
{
    out->number = gb_read_positive(reader);
    out->topic = gb_read_name(reader);
    out->context = gb_read_bytes(reader, CONTEXT_SIZE_MAX, GB_EMALFORMED);
    out->payload = gb_read_bytes(reader, GB_VALUE_SIZE_MAX, GB_EMALFORMED);
}

static bool batch_is_valid(gb_slice batch)
{
    gb_reader reader;
    gb_reader_init(&reader, batch);
    (void)gb_read_varint(&reader, INT64_MAX);
    for (uint32_t count = 0; reader.err == GB_OK && gb_reader_remaining(&reader) > 0; count++) {
        if (count == GB_BATCH_ENTRIES_MAX) {
            return false;
        }
        gb_batch_entry entry;
        gb_batch_entry_read(&reader, &entry);
    }
    return reader.err == GB_OK;
}

/* ---- Messages -------------------------------------------------------------------------------- */

size_t gb_call_head_size(const gb_call_message *m)
{
    size_t size = 1 + 8 + gb_varint_size(m->number) + gb_varint_size(m->attempt);
    switch (m->type) {
    case GB_MESSAGE_CALL:
        return size + 1 + gb_varint_size(m->timeout_us) + gb_writer_slice_size(m->caller.len) +
               gb_varint_size(m->generation) + gb_writer_slice_size(m->topic.len) +
               gb_writer_slice_size(m->context.len) + gb_varint_size(m->version) +
               gb_writer_slice_size(m->route.len);
    case GB_MESSAGE_ANSWERS:
        return size + 1;
    case GB_MESSAGE_BROKEN:
        return size + gb_writer_slice_size(m->relay.len) + gb_writer_slice_size(m->child.len);
    default:
        return size;
    }
}

void gb_call_head_write(gb_writer *writer, const gb_call_message *m)
{
    gb_writer_u8(writer, m->type);
    gb_writer_be64(writer, m->instance);
    gb_writer_varint(writer, m->number);
    gb_writer_varint(writer, m->attempt);
    if (m->type == GB_MESSAGE_CALL) {
        gb_writer_u8(writer, m->kind);
        gb_writer_varint(writer, m->timeout_us);
        gb_writer_slice(writer, m->caller);
        gb_writer_varint(writer, m->generation);
        gb_writer_slice(writer, m->topic);
        gb_writer_slice(writer, m->context);
        gb_writer_varint(writer, m->version);
        gb_writer_slice(writer, m->route);
    } else if (m->type == GB_MESSAGE_ANSWERS) {
        gb_writer_u8(writer, m->is_last ? 1 : 0);
    } else if (m->type == GB_MESSAGE_BROKEN) {
        gb_writer_slice(writer, m->relay);
        gb_writer_slice(writer, m->child);
    }
}

static bool read_call(gb_reader *reader, gb_call_message *out)
{
    out->kind = gb_read_u8(reader, GB_WIRE_RECEIPT);
    out->timeout_us = gb_read_varint(reader, TIMEOUT_MAX_US);
    out->caller = gb_read_name(reader);
    out->generation = gb_read_positive(reader);
    out->topic = out->kind == GB_WIRE_RECEIPT
                     ? gb_read_bytes(reader, GB_GROUP_SIZE_MAX, GB_EMALFORMED)
                     : gb_read_name(reader);
    out->context = gb_read_bytes(reader, CONTEXT_SIZE_MAX, GB_EMALFORMED);
    out->version = gb_reader_varint(reader);
    out->route = gb_read_bytes(reader, GB_MESSAGE_SIZE_MAX, GB_EMALFORMED);
    out->tail = gb_read_rest(reader);
    bool is_batch = out->kind == GB_WIRE_EVENT && out->version == GB_EVENT_FORM_BATCH;
    if (is_batch && !batch_is_valid(out->tail)) {
        return false;
    }
    return out->kind != 0 && out->tail.len <= GB_VALUE_SIZE_MAX && route_is_valid(out->route);
}

/* The entries are checked in place. A second reader over gb_read_rest crashes GCC 16.2 at -O2. */
static void read_answers(gb_reader *reader, gb_call_message *out)
{
    out->is_last = gb_read_u8(reader, 1) == 1;
    if (gb_reader_remaining(reader) > 0) {
        out->tail = gb_reader_rest(reader);
    }
    while (gb_reader_remaining(reader) > 0) {
        gb_answer_entry entry;
        gb_answer_entry_read(reader, &entry);
    }
}

gb_err gb_call_message_decode(gb_slice bytes, gb_call_message *out)
{
    gb_reader reader;
    gb_reader_init(&reader, bytes);
    *out = (gb_call_message){.type = gb_reader_u8(&reader)};
    out->instance = gb_reader_be64(&reader);
    out->number = gb_read_positive(&reader);
    out->attempt = (uint32_t)gb_read_varint(&reader, UINT32_MAX);
    bool is_valid = out->attempt > 0;
    if (out->type == GB_MESSAGE_CALL) {
        is_valid = read_call(&reader, out) && is_valid;
    } else if (out->type == GB_MESSAGE_ANSWERS) {
        read_answers(&reader, out);
    } else if (out->type == GB_MESSAGE_BROKEN) {
        out->relay = gb_read_name(&reader);
        out->child = gb_read_name(&reader);
    } else if (out->type != GB_MESSAGE_CANCEL) {
        return GB_EMALFORMED;
    }
    is_valid = is_valid && reader.err == GB_OK && gb_reader_remaining(&reader) == 0;
    return is_valid ? GB_OK : GB_EMALFORMED;
}

gb_err gb_message_fragment_encode(gb_out *out, bool has_more, gb_slice first, gb_slice second)
{
    size_t size = 1 + first.len + second.len;
    gb_writer writer;
    gb_err err = gb_out_frame_open(out, size, &writer);
    if (err != GB_OK) {
        return err;
    }
    gb_writer_u8(&writer, has_more ? GB_MESSAGE_HAS_MORE : 0);
    gb_writer_bytes(&writer, first);
    gb_writer_bytes(&writer, second);
    gb_out_frame_close(out, &writer, size, GB_FRAME_MESSAGE, 0);
    return GB_OK;
}
