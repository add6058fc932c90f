/* SPDX-License-Identifier: Apache-2.0 */
/* service_tags.c: see service_tags.h. */
#include "engine/catalog/service_tags.h"

#include "engine/core/catalog_marks.h"
#include "platform/forms.h"
#include "platform/utf8.h"

bool gb_service_fits_tag(gb_slice service)
{
    return service.len <= GB_TAG_KEY_SIZE_MAX - GB_SERVICE_PREFIX_SIZE &&
           gb_form_count(service, '_') == 0;
}

static gb_slice after_prefix(gb_slice key)
{
    return gb_form_part(key, GB_SERVICE_PREFIX_SIZE, key.len);
}

static bool read_key(gb_slice key, gb_service_name *out)
{
    return gb_has_service_prefix(key) && gb_service_fits_tag(after_prefix(key)) &&
           gb_service_name_read(after_prefix(key), out);
}

static bool is_tag(const gb_record *record)
{
    return gb_slice_equal(gb_record_group(record), gb_slice_from_str(GB_GROUP_TAGS));
}

bool gb_service_of_tag(const gb_record *record, gb_service_name *out)
{
    return is_tag(record) && read_key(gb_record_key(record), out);
}

/* Also takes one space after the word. */
static gb_slice take_word(gb_slice *text)
{
    while (text->len > 0 && text->base[0] == ' ') {
        *text = gb_form_part(*text, 1, text->len);
    }
    size_t end = gb_form_find(*text, ' ');
    gb_slice word = gb_form_part(*text, 0, end);
    *text = gb_form_part(*text, end < text->len ? end + 1 : end, text->len);
    return word;
}

/* 0: it is not a port. */
static uint16_t read_port(gb_slice word)
{
    uint32_t port = 0;
    for (size_t i = 0; i < word.len && port <= UINT16_MAX; i++) {
        port = gb_form_is_digit(word.base[i]) ? port * 10 + word.base[i] - '0' : UINT32_MAX;
    }
    return port <= UINT16_MAX ? (uint16_t)port : 0;
}

static bool is_offered_key(gb_slice key)
{
    return key.base[0] == (uint8_t)GB_OFFERED_PREFIX[0];
}

static bool read_tag(gb_tag tag, gb_service_tag *out)
{
    if (!read_key(tag.key, &out->name) || gb_name_validate(tag.value) != GB_OK) {
        return false;
    }
    out->key = tag.key;
    out->offered_port = 0;
    out->output = tag.value;
    out->port = read_port(take_word(&out->output));
    gb_slice state = take_word(&out->output);
    if (is_offered_key(tag.key)) {
        out->health = GB_HEALTH_HEALTHY;
        return out->port != 0 && state.len == 0;
    }
    for (out->health = GB_HEALTH_STARTING; out->health <= GB_HEALTH_DRAINING; out->health++) {
        if (gb_slice_equal(state, gb_slice_from_str(gb_health_name(out->health)))) {
            return out->port != 0;
        }
    }
    return false;
}

const gb_service_tag *gb_service_tags_find(const gb_service_tags *tags, gb_slice service)
{
    for (uint32_t i = 0; i < tags->count; i++) {
        if (gb_slice_equal(gb_service_name_text(&tags->items[i].name), service)) {
            return &tags->items[i];
        }
    }
    return NULL;
}

/* The least key of a name counts, so `offline.` wins, and setting a tag again ends no drain. */
static void add_tag(gb_service_tags *tags, gb_tag tag)
{
    gb_service_tag read;
    if (!read_tag(tag, &read)) {
        return;
    }
    const gb_service_tag *other = gb_service_tags_find(tags, gb_service_name_text(&read.name));
    if (other == NULL && tags->count < GB_TAGS_MAX) {
        tags->items[tags->count++] = read;
    } else if (other != NULL) {
        bool is_less = gb_slice_compare(read.key, other->key) < 0;
        const gb_service_tag *hidden = is_less ? other : &read;
        gb_service_tag winner = is_less ? read : *other;
        winner.offered_port = is_offered_key(hidden->key) ? hidden->port : 0;
        tags->items[other - tags->items] = winner;
    }
}

void gb_service_tags_read(const gb_participant *p, gb_service_tags *out)
{
    out->count = 0;
    for (const gb_record *r = gb_map_first(p, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        if (r->type == GB_VALUE_STRING && is_tag(r)) {
            add_tag(out, (gb_tag){gb_record_key(r), gb_record_value(r)});
        }
    }
}

const gb_service_tag *gb_service_tag_read(const gb_participant *p, gb_slice service,
                                          gb_service_tags *memory)
{
    memory->count = 0;
    for (const gb_record *r = gb_map_first(p, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        gb_service_name name;
        if (r->key_size == GB_SERVICE_PREFIX_SIZE + service.len && r->type == GB_VALUE_STRING &&
            gb_service_of_tag(r, &name) && gb_slice_equal(gb_service_name_text(&name), service)) {
            add_tag(memory, (gb_tag){gb_record_key(r), gb_record_value(r)});
        }
    }
    return memory->count > 0 ? memory->items : NULL;
}

bool gb_service_tag_is_deleted(const gb_participant *p, gb_slice service)
{
    bool is_deleted = false;
    for (const gb_record *r = gb_map_first(p, GB_LANE_MEMBERSHIP); r != NULL; r = r->newer) {
        gb_service_name name;
        if (gb_service_of_tag(r, &name) && gb_slice_equal(gb_service_name_text(&name), service)) {
            if (!gb_record_is_tombstone(r)) {
                return false;
            }
            is_deleted = true;
        }
    }
    return is_deleted;
}

gb_instance gb_service_tag_instance(const gb_service_tag *tag)
{
    return (gb_instance){.size = sizeof(gb_instance),
                         .service = gb_service_name_text(&tag->name),
                         .id = gb_service_name_text(&tag->name),
                         .port = tag->port,
                         .weight = 1,
                         .warning_weight = 1,
                         .flags = GB_INSTANCE_IS_TAG,
                         .output = tag->output,
                         .health = tag->health};
}

void gb_service_tags_visit(const gb_tag *tags, size_t count, gb_instance_visitor *visit, void *user)
{
    gb_service_tags read;
    read.count = 0;
    for (size_t i = 0; i < count; i++) {
        add_tag(&read, tags[i]);
    }
    for (uint32_t i = 0; i < read.count; i++) {
        const gb_instance instance = gb_service_tag_instance(&read.items[i]);
        if (!visit(user, &instance)) {
            return;
        }
    }
}

static bool seems_to_have_port(gb_slice value)
{
    bool has_port = value.len == 0 || gb_form_is_digit(value.base[0]);
    for (size_t i = 1; i < value.len; i++) {
        has_port = has_port ||
                   (gb_form_is_digit(value.base[i]) && strchr(":= \"'", value.base[i - 1]) != NULL);
    }
    return has_port;
}

const char *gb_service_tag_mistake(gb_tag tag)
{
    gb_service_tag read;
    /* Tags such as service.owner=shop, and OpenTelemetry's attributes, are ordinary labels. */
    if (!gb_has_service_prefix(tag.key) || read_tag(tag, &read) || !seems_to_have_port(tag.value) ||
        gb_form_word(after_prefix(tag.key), "name|namespace|version|instance.id") >= 0) {
        return NULL;
    }
    if (!read_key(tag.key, &read.name)) {
        return "the name in a tag may have only letters, digits and inner hyphens";
    }
    return is_offered_key(tag.key)
               ? "the value must be only a port from 1 to 65535"
               : "the value must be a port, a space, and starting, failing or draining";
}
