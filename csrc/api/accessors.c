/* SPDX-License-Identifier: Apache-2.0 */
/* accessors.c: reads events and errors for hosts that do not know their layout. */
#include <goferbroke/flat.h>

#include "api/convert.h"
#include "platform/alloc.h"

/* ---- Errors ---------------------------------------------------------------------------------- */

gb_err_info *gb_err_info_new(void)
{
    return gb_alloc_zeroed(gb_allocator_default(), sizeof(gb_err_info));
}

gb_err gb_err_info_code(const gb_err_info *info)
{
    return info != NULL ? info->code : GB_ENOMEM;
}

const char *gb_err_info_text(const gb_err_info *info)
{
    /* A host that does not check gb_err_info_new still gets a text. */
    return info != NULL ? info->text : gb_strerror(GB_ENOMEM);
}

void gb_err_info_free(gb_err_info *info)
{
    gb_free(gb_allocator_default(), info);
}

/* ---- Fields ---------------------------------------------------------------------------------- */

static const gb_event *or_empty(const gb_event *event)
{
    static const gb_event empty = {0};
    return event != NULL ? event : &empty;
}

/* Rust, for one, forbids a NULL pointer also in an empty slice. */
static const uint8_t *lend(gb_slice bytes, size_t *size)
{
    if (size != NULL) {
        *size = bytes.len;
    }
    return bytes.len > 0 ? bytes.base : (const uint8_t *)"";
}

uint32_t gb_event_kind(const gb_event *event)
{
    event = or_empty(event);
    bool is_internal = event->kind == GB_EVENT_DELTA && event->lane != GB_LANE_USER;
    return is_internal ? 0 : event->kind;
}

const uint8_t *gb_event_name(const gb_event *event, size_t *size)
{
    return lend(or_empty(event)->name, size);
}

const uint8_t *gb_event_text(const gb_event *event, size_t *size)
{
    return lend(or_empty(event)->text, size);
}

const uint8_t *gb_event_payload(const gb_event *event, size_t *size)
{
    return lend(or_empty(event)->payload, size);
}

const uint8_t *gb_event_context(const gb_event *event, size_t *size)
{
    return lend(or_empty(event)->context, size);
}

const uint8_t *gb_event_host(const gb_event *event, size_t *size)
{
    return lend(or_empty(event)->host, size);
}

uint64_t gb_event_call(const gb_event *event)
{
    return or_empty(event)->call;
}

gb_err gb_event_code(const gb_event *event)
{
    return (gb_err)or_empty(event)->code;
}

uint16_t gb_event_port(const gb_event *event)
{
    return or_empty(event)->port;
}

uint32_t gb_event_status(const gb_event *event)
{
    return or_empty(event)->status;
}

uint32_t gb_event_change(const gb_event *event)
{
    return or_empty(event)->change;
}

uint32_t gb_event_flags(const gb_event *event)
{
    return or_empty(event)->flags;
}

/* ---- Values ---------------------------------------------------------------------------------- */

typedef struct changed_value {
    gb_slice group;
    gb_slice key;
    gb_typed_value value;
} changed_value;

static bool has_value(const gb_event *event)
{
    uint32_t kind = gb_event_kind(event);
    return kind == GB_EVENT_DELTA || kind == GB_EVENT_SHARED;
}

static changed_value view_record(const gb_event *event, const gb_record *record)
{
    if (event->kind == GB_EVENT_SHARED) {
        gb_shared_value shared;
        gb_shared_view(record, event->time_us, &shared);
        return (changed_value){shared.group, shared.key, {shared.type, shared.value}};
    }
    gb_delta delta;
    gb_record_view(record, &delta);
    return (changed_value){delta.group, delta.key, {delta.type, delta.value}};
}

static changed_value change_of(const gb_event *event)
{
    const gb_typed_value none = {.type = GB_VALUE_TOMBSTONE};
    if (!has_value(event)) {
        return (changed_value){.value = none};
    }
    /* A deletion may have only the former record, which names the key. */
    changed_value change =
        view_record(event, event->record != NULL ? event->record : event->before);
    if (event->record == NULL || change.value.type == GB_VALUE_TOMBSTONE) {
        change.value = none;
    }
    return change;
}

const uint8_t *gb_event_group(const gb_event *event, size_t *size)
{
    return lend(change_of(event).group, size);
}

const uint8_t *gb_event_key(const gb_event *event, size_t *size)
{
    return lend(change_of(event).key, size);
}

gb_value_type gb_event_value_type(const gb_event *event)
{
    return change_of(event).value.type;
}

const uint8_t *gb_event_value(const gb_event *event, size_t *size)
{
    return lend(change_of(event).value.bytes, size);
}

static gb_err convert_event(const gb_event *event, gb_conversion to)
{
    if (!has_value(event) || !gb_conversion_is_valid(to)) {
        return GB_EINVAL;
    }
    gb_typed_value value = change_of(event).value;
    return value.type == GB_VALUE_TOMBSTONE ? GB_ENOTFOUND : gb_convert(value, to);
}

gb_err gb_event_as_bool(const gb_event *event, bool *out)
{
    return convert_event(event, gb_to_bool(out));
}

gb_err gb_event_as_int(const gb_event *event, int64_t *out)
{
    return convert_event(event, gb_to_int(out));
}

gb_err gb_event_as_double(const gb_event *event, double *out)
{
    return convert_event(event, gb_to_double(out));
}

gb_err gb_event_as_string(const gb_event *event, char *out, size_t capacity, size_t *size)
{
    return convert_event(event, gb_to_string(out, capacity, size));
}
