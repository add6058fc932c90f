/* SPDX-License-Identifier: Apache-2.0 */
#include "codec/traversal.h"

#include "codec/fields.h"
#include "codec/out.h"

#define DIAL_BACK_FAILED 0x01u
#define DIAL_BACK_RELAY 0x02u

static gb_slice read_host(gb_reader *reader)
{
    gb_slice host = gb_read_bytes(reader, GB_NUMERIC_HOST_SIZE_MAX, GB_EMALFORMED);
    if (host.len > 0 && gb_name_validate(host) != GB_OK) {
        gb_reader_fail(reader, GB_EMALFORMED);
    }
    return host;
}

static gb_err finish(const gb_reader *reader)
{
    return reader->err == GB_OK && gb_reader_remaining(reader) == 0 ? GB_OK : GB_EMALFORMED;
}

gb_err gb_dial_back_encode(gb_out *out, const gb_dial_back *message)
{
    size_t size = 1 + gb_writer_slice_size(message->observed.len);
    gb_writer writer;
    gb_err err = gb_out_frame_open(out, size, &writer);
    if (err != GB_OK) {
        return err;
    }
    gb_writer_u8(&writer, (uint8_t)((message->has_failed ? DIAL_BACK_FAILED : 0) |
                                    (message->is_relay ? DIAL_BACK_RELAY : 0)));
    gb_writer_slice(&writer, message->observed);
    gb_out_frame_close(out, &writer, size, GB_FRAME_DIAL_BACK, 0);
    return GB_OK;
}

gb_err gb_dial_back_decode(gb_slice payload, gb_dial_back *out)
{
    gb_reader reader;
    gb_reader_init(&reader, payload);
    uint8_t flags = gb_read_u8(&reader, DIAL_BACK_FAILED | DIAL_BACK_RELAY);
    out->has_failed = (flags & DIAL_BACK_FAILED) != 0;
    out->is_relay = (flags & DIAL_BACK_RELAY) != 0;
    out->observed = read_host(&reader);
    return finish(&reader);
}

gb_err gb_punch_encode(gb_out *out, const gb_punch *message)
{
    size_t size = gb_writer_slice_size(message->name.len) + gb_varint_size(message->generation) +
                  gb_writer_slice_size(message->host.len) + gb_varint_size(message->port);
    gb_writer writer;
    gb_err err = gb_out_frame_open(out, size, &writer);
    if (err != GB_OK) {
        return err;
    }
    gb_writer_slice(&writer, message->name);
    gb_writer_varint(&writer, message->generation);
    gb_writer_slice(&writer, message->host);
    gb_writer_varint(&writer, message->port);
    gb_out_frame_close(out, &writer, size, GB_FRAME_PUNCH, 0);
    return GB_OK;
}

gb_err gb_punch_decode(gb_slice payload, gb_punch *out)
{
    gb_reader reader;
    gb_reader_init(&reader, payload);
    out->name = gb_read_name(&reader);
    out->generation = gb_read_positive(&reader);
    out->host = read_host(&reader);
    out->port = (uint16_t)gb_read_varint(&reader, UINT16_MAX);
    return (out->host.len == 0) == (out->port == 0) ? finish(&reader) : GB_EMALFORMED;
}

gb_err gb_tunnel_encode(gb_out *out, uint32_t tunnel_id, const gb_tunnel_message *message)
{
    bool has_bytes = message->kind == GB_TUNNEL_OPEN || message->kind == GB_TUNNEL_DATA;
    bool has_number = message->kind == GB_TUNNEL_OPEN || message->kind == GB_TUNNEL_ACK;
    size_t size = 1 + (has_bytes ? gb_writer_slice_size(message->bytes.len) : 0) +
                  (has_number ? gb_varint_size(message->number) : 0);
    gb_writer writer;
    gb_err err = gb_out_frame_open(out, size, &writer);
    if (err != GB_OK) {
        return err;
    }
    gb_writer_u8(&writer, message->kind);
    if (has_bytes) {
        gb_writer_slice(&writer, message->bytes);
    }
    if (has_number) {
        gb_writer_varint(&writer, message->number);
    }
    gb_out_frame_close(out, &writer, size, GB_FRAME_TUNNEL, tunnel_id);
    return GB_OK;
}

gb_err gb_tunnel_decode(gb_slice payload, gb_tunnel_message *out)
{
    gb_reader reader;
    gb_reader_init(&reader, payload);
    *out = (gb_tunnel_message){.kind = gb_reader_u8(&reader)};
    switch (out->kind) {
    case GB_TUNNEL_OPEN:
        out->bytes = gb_read_name(&reader);
        out->number = gb_read_positive(&reader);
        return finish(&reader);
    case GB_TUNNEL_DATA:
        out->bytes = gb_read_bytes(&reader, GB_TUNNEL_WINDOW, GB_EMALFORMED);
        return out->bytes.len > 0 ? finish(&reader) : GB_EMALFORMED;
    case GB_TUNNEL_ACK:
        out->number = gb_read_varint(&reader, GB_TUNNEL_WINDOW);
        return finish(&reader);
    case GB_TUNNEL_INCOMING:
    case GB_TUNNEL_CLOSE:
        return finish(&reader);
    default:
        return GB_EMALFORMED;
    }
}
