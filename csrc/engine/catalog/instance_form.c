/* SPDX-License-Identifier: Apache-2.0 */
/* instance_form.c: see instance_form.h. */
#include "engine/catalog/instance_form.h"

#include "platform/alloc.h"
#include "platform/bytes.h"
#include "platform/err_info.h"
#include "platform/forms.h"
#include "platform/ipv4.h"
#include "platform/utf8.h"

const char *gb_health_name(uint8_t health)
{
    static const char *const words[] = {"healthy",  "warning", "starting",   "failing",
                                        "draining", "dead",    "unreachable"};
    return health <= GB_HEALTH_UNREACHABLE ? words[health] : "unknown";
}

static bool is_word_of(gb_slice text, const char *punctuation)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte = text.base[i];
        if (!gb_form_is_letter(byte) && !gb_form_is_digit(byte) &&
            (byte == 0 || strchr(punctuation, byte) == NULL)) {
            return false;
        }
    }
    return true;
}

bool gb_service_name_read(gb_slice text, gb_service_name *out)
{
    if (text.len == 0 || text.len > GB_SERVICE_NAME_SIZE_MAX || !is_word_of(text, "-_") ||
        text.base[0] == '-' || text.base[text.len - 1] == '-') {
        return false;
    }
    out->size = (uint8_t)text.len;
    for (size_t i = 0; i < text.len; i++) {
        out->bytes[i] = gb_form_lower(text.base[i]);
    }
    return true;
}

gb_slice gb_instance_line(gb_slice text, uint8_t memory[GB_INSTANCE_OUTPUT_SIZE_MAX])
{
    size_t size = 0;
    size_t gap = 0;
    for (size_t at = 0, end = 1; at < text.len; at = end++) {
        while (text.base[at] >= 0x80 && end < text.len && (text.base[end] & 0xC0) == 0x80) {
            end++;
        }
        gb_slice character = gb_form_part(text, at, end);
        if (gb_form_space(text, at) > 0 || gb_name_validate(character) != GB_OK) {
            gap = size > 0 ? 1 : 0;
            continue;
        }
        if (size + gap + character.len > GB_INSTANCE_OUTPUT_SIZE_MAX) {
            break;
        }
        memory[size] = ' ';
        memcpy(memory + size + gap, character.base, character.len);
        size += gap + character.len;
        gap = 0;
    }
    return gb_slice_make(memory, size);
}

bool gb_instance_is_simple(const gb_instance *instance)
{
    return gb_slice_equal(instance->id, instance->service) && instance->address.len == 0 &&
           instance->tag_count == 0 && instance->metadata_count == 0 && instance->weight == 1 &&
           instance->port != 0 && instance->health != GB_HEALTH_WARNING;
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static size_t size_of_texts(const gb_instance *in)
{
    size_t size = in->service.len + in->id.len + in->address.len;
    for (uint32_t i = 0; i < in->tag_count; i++) {
        size += in->tags[i].len;
    }
    for (uint32_t i = 0; i < in->metadata_count; i++) {
        size += in->metadata[i].key.len + in->metadata[i].value.len;
    }
    for (uint32_t i = 0; i < in->check_count; i++) {
        size += in->checks[i].id.len + in->checks[i].name.len + in->checks[i].kind.len;
    }
    return size;
}

static bool is_over(const char *what, size_t count, size_t limit, gb_err_info *info)
{
    if (count > limit) {
        (void)gb_err_info_set(info, GB_EVALUE_SIZE, 0,
                              "an instance may have at most %zu %s, but this one has %zu", limit,
                              what, count);
    }
    return count > limit;
}

static gb_err refuse_text(const char *expected, gb_slice found, gb_err_info *info)
{
    char shown[GB_SHOWN_SIZE];
    return gb_err_info_set(info, GB_EINVAL, 0, "expected %s, found \"%s\"", expected,
                           gb_form_show(found, shown));
}

static bool is_label(gb_slice text)
{
    return text.len == 0 || gb_name_validate(text) == GB_OK;
}

static bool is_host(gb_slice text)
{
    return text.len == 0 || (text.len <= GB_HOST_SIZE_MAX && is_word_of(text, "-_.:") &&
                             gb_form_count(text, ':') != 1 && gb_form_word(text, "0.0.0.0|::") < 0);
}

static gb_err validate_labels(const gb_instance *in, gb_err_info *info)
{
    for (uint32_t i = 0; i < in->tag_count; i++) {
        if (!gb_utf8_is_valid(in->tags[i])) {
            return refuse_text("a tag in UTF-8", in->tags[i], info);
        }
    }
    for (uint32_t i = 0; i < in->metadata_count; i++) {
        const gb_tag *pair = &in->metadata[i];
        bool is_valid = gb_name_validate(pair->key) == GB_OK;
        for (uint32_t j = 0; j < i; j++) {
            is_valid = is_valid && !gb_slice_equal(pair->key, in->metadata[j].key);
        }
        if (!is_valid) {
            return refuse_text("a unique metadata key of 1 to 255 printable bytes", pair->key,
                               info);
        }
        if (!gb_utf8_is_valid(pair->value)) {
            return refuse_text("a metadata value in UTF-8", pair->value, info);
        }
    }
    return GB_OK;
}

static gb_err validate_checks(const gb_instance *in, gb_err_info *info)
{
    for (uint32_t i = 0; i < in->check_count; i++) {
        const gb_instance_check *check = &in->checks[i];
        bool is_valid = gb_name_validate(check->id) == GB_OK;
        for (uint32_t j = 0; j < i; j++) {
            is_valid = is_valid && !gb_slice_equal(check->id, in->checks[j].id);
        }
        if (!is_valid || !is_label(check->name) || !is_label(check->kind)) {
            return refuse_text("a check with a unique id, and texts of at most 255 printable bytes",
                               check->id, info);
        }
        if (check->health > GB_HEALTH_FAILING) {
            return refuse_text("the state healthy, warning, starting or failing",
                               gb_slice_from_str(gb_health_name(check->health)), info);
        }
    }
    return GB_OK;
}

/* The rules for the instances of all members. They cannot become stricter, because members of all
 * releases must list the same instances. */
static gb_err validate_published(const gb_instance *in, gb_err_info *info)
{
    gb_service_name name;
    if ((in->tag_count > 0 && in->tags == NULL) || (in->check_count > 0 && in->checks == NULL) ||
        (in->metadata_count > 0 && in->metadata == NULL)) {
        return gb_err_info_set(info, GB_EINVAL, 0, "the instance has a count without its array");
    }
    if (!gb_service_name_read(in->service, &name)) {
        return refuse_text(
            "a service name of 1 to 63 letters, digits, underscores and inner hyphens", in->service,
            info);
    }
    if (is_over("bytes in its id", in->id.len, GB_INSTANCE_ID_SIZE_MAX, info) ||
        is_over("tags", in->tag_count, GB_INSTANCE_TAGS_MAX, info) ||
        is_over("metadata keys", in->metadata_count, GB_INSTANCE_METADATA_MAX, info) ||
        is_over("checks", in->check_count, GB_INSTANCE_CHECKS_MAX, info) ||
        is_over("bytes of text", size_of_texts(in), GB_INSTANCE_SIZE_MAX, info)) {
        return GB_EVALUE_SIZE;
    }
    if (!is_label(in->id)) {
        return refuse_text("an id in UTF-8 without control characters", in->id, info);
    }
    if (!is_host(in->address)) {
        return refuse_text("an IP address or host name that others can dial, without a port",
                           in->address, info);
    }
    if (in->port == 0 && (in->flags & GB_INSTANCE_HAS_NO_PORT) == 0) {
        return gb_err_info_set(info, GB_EINVAL, 0, "expected a port from 1 to 65535, found 0");
    }
    gb_err err = validate_labels(in, info);
    return err == GB_OK ? validate_checks(in, info) : err;
}

gb_err gb_instance_validate(const gb_instance *instance, gb_err_info *info)
{
    gb_err err = validate_published(instance, info);
    if (err != GB_OK) {
        return err;
    }
    /* Resolvers read 10.9.7 as 10.9.0.7. */
    char standard[GB_IPV4_TEXT_SIZE] = "";
    if (gb_ipv4_read(instance->address, standard) == GB_IPV4_IRREGULAR ||
        !is_host(gb_slice_from_str(standard))) {
        return refuse_text("an IPv4 address of four numbers from 0 to 255 that others can dial",
                           instance->address, info);
    }
    return gb_ipv4_check(instance->address, info);
}

bool gb_instance_is_acceptable(const gb_instance *instance)
{
    bool is_valid = instance->id.len > 0 && instance->weight > 0 && instance->warning_weight > 0 &&
                    instance->health <= GB_HEALTH_DRAINING && is_label(instance->output);
    for (uint32_t i = 0; i < instance->check_count; i++) {
        is_valid = is_valid && is_label(instance->checks[i].output);
    }
    return is_valid && validate_published(instance, NULL) == GB_OK;
}

/* ---- Encoding -------------------------------------------------------------------------------- */

#define ENCODED_FLAGS (0x0Fu | GB_INSTANCE_IS_TIMED_OUT)

static void write_instance(gb_writer *w, const gb_instance *in)
{
    gb_writer_u8(w, in->health);
    gb_writer_u8(w, (uint8_t)(in->flags & ENCODED_FLAGS));
    gb_writer_be16(w, in->port);
    gb_writer_be16(w, in->weight);
    gb_writer_be16(w, in->warning_weight);
    gb_writer_slice(w, in->service);
    gb_writer_slice(w, in->address);
    gb_writer_slice(w, in->output);
    gb_writer_u8(w, (uint8_t)in->tag_count);
    gb_writer_u8(w, (uint8_t)in->metadata_count);
    gb_writer_u8(w, (uint8_t)in->check_count);
    for (uint32_t i = 0; i < in->tag_count; i++) {
        gb_writer_slice(w, in->tags[i]);
    }
    for (uint32_t i = 0; i < in->metadata_count; i++) {
        gb_writer_slice(w, in->metadata[i].key);
        gb_writer_slice(w, in->metadata[i].value);
    }
    for (uint32_t i = 0; i < in->check_count; i++) {
        const gb_instance_check *check = &in->checks[i];
        gb_writer_u8(w, check->health);
        gb_writer_be32(w, check->ttl_ms);
        gb_writer_be32(w, check->grace_ms);
        gb_writer_slice(w, check->id);
        gb_writer_slice(w, check->name);
        gb_writer_slice(w, check->kind);
        gb_writer_slice(w, check->output);
    }
}

gb_record *gb_instance_encode(const gb_allocator *allocator, const gb_instance *instance)
{
    /* A length takes at most 3 bytes, and an output with the numbers beside it less than 300. */
    size_t capacity = size_of_texts(instance) + 3 * (size_t)instance->tag_count +
                      6 * (size_t)instance->metadata_count +
                      300 * ((size_t)instance->check_count + 1);
    uint8_t *bytes = gb_alloc(allocator, capacity);
    if (bytes == NULL) {
        return NULL;
    }
    gb_writer writer;
    gb_writer_init(&writer, bytes, capacity);
    write_instance(&writer, instance);
    const gb_delta delta = {
        .type = GB_VALUE_BYTES, .key = instance->id, .value = gb_writer_slice_of(&writer)};
    gb_record *record = NULL;
    gb_err err = gb_record_open(allocator, &delta, &record);
    gb_free(allocator, bytes);
    return err == GB_OK ? record : NULL;
}

static gb_slice read_text(gb_reader *r)
{
    return gb_reader_bytes(r, (size_t)gb_reader_varint(r));
}

bool gb_instance_decode(const gb_record *record, gb_instance_form *out)
{
    return gb_instance_decode_value(gb_record_key(record), gb_record_value(record), out);
}

bool gb_instance_decode_value(gb_slice id, gb_slice value, gb_instance_form *out)
{
    gb_instance *in = &out->instance;
    *in = (gb_instance){.size = sizeof *in,
                        .id = id,
                        .tags = out->tags,
                        .metadata = out->metadata,
                        .checks = out->checks};
    gb_reader r;
    gb_reader_init(&r, value);
    in->health = gb_reader_u8(&r);
    in->flags = gb_reader_u8(&r) & ENCODED_FLAGS;
    in->port = gb_reader_be16(&r);
    in->weight = gb_reader_be16(&r);
    in->warning_weight = gb_reader_be16(&r);
    in->service = read_text(&r);
    in->address = read_text(&r);
    in->output = read_text(&r);
    uint8_t tag_count = gb_reader_u8(&r);
    uint8_t metadata_count = gb_reader_u8(&r);
    uint8_t check_count = gb_reader_u8(&r);
    if (tag_count > GB_INSTANCE_TAGS_MAX || metadata_count > GB_INSTANCE_METADATA_MAX ||
        check_count > GB_INSTANCE_CHECKS_MAX) {
        return false;
    }
    for (; in->tag_count < tag_count; in->tag_count++) {
        out->tags[in->tag_count] = read_text(&r);
    }
    for (; in->metadata_count < metadata_count; in->metadata_count++) {
        out->metadata[in->metadata_count].key = read_text(&r);
        out->metadata[in->metadata_count].value = read_text(&r);
    }
    for (; in->check_count < check_count; in->check_count++) {
        gb_instance_check *check = &out->checks[in->check_count];
        check->health = gb_reader_u8(&r);
        check->ttl_ms = gb_reader_be32(&r);
        check->grace_ms = gb_reader_be32(&r);
        check->id = read_text(&r);
        check->name = read_text(&r);
        check->kind = read_text(&r);
        check->output = read_text(&r);
    }
    return r.err == GB_OK; /* a later release may append fields */
}
