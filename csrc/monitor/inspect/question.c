/* SPDX-License-Identifier: Apache-2.0 */
#include "monitor/inspect/question.h"

#include <goferbroke/limits.h>

#include "platform/alloc.h"
#include "platform/utf8.h"
#include "monitor/inspect/json_reader.h"

#include <stdlib.h>

static gb_state_version read_version(gb_json_reader *r)
{
    gb_state_version version = {0};
    gb_json_enter(r, '{');
    while (gb_json_next_field(r)) {
        if (gb_json_is_field(r, "generation")) {
            version.generation = gb_json_get_uint(r);
        } else if (gb_json_is_field(r, "user")) {
            version.user = gb_json_get_uint(r);
        } else if (gb_json_is_field(r, "config")) {
            version.config = gb_json_get_uint(r);
        } else {
            gb_json_skip(r);
        }
    }
    return version;
}

static gb_expected read_member(gb_json_reader *r, uint8_t name[GB_NAME_SIZE_MAX])
{
    gb_expected member = {.name = gb_slice_make(name, 0)};
    gb_json_enter(r, '{');
    while (gb_json_next_field(r)) {
        if (gb_json_is_field(r, "name")) {
            member.name = gb_json_get_string(r, name, GB_NAME_SIZE_MAX);
        } else if (gb_json_is_field(r, "version")) {
            member.version = read_version(r);
            member.has_reported = true;
        } else {
            gb_json_skip(r);
        }
    }
    r->has_failed = r->has_failed || gb_name_validate(member.name) != GB_OK;
    return member;
}

/* Validates the list, and returns the bytes that its names need. */
static size_t measure_members(gb_json_reader *r, size_t *count)
{
    uint8_t name[GB_NAME_SIZE_MAX];
    size_t names_size = 0;
    gb_json_enter(r, '[');
    for (*count = 0; gb_json_next_item(r); (*count)++) {
        names_size += read_member(r, name).name.len;
        r->has_failed = r->has_failed || *count == GB_PARTICIPANTS_MAX;
    }
    return names_size;
}

static int compare_names(const void *a, const void *b)
{
    return gb_slice_compare(((const gb_expected *)a)->name, ((const gb_expected *)b)->name);
}

/* `r` is at a list that measure_members has accepted. */
static gb_err copy_members(const gb_allocator *allocator, gb_json_reader *r, size_t count,
                           size_t names_size, gb_question *out)
{
    gb_expected *members = gb_alloc(allocator, count * sizeof *members + names_size);
    if (members == NULL) {
        return GB_ENOMEM;
    }
    uint8_t *names = (uint8_t *)(members + count);
    gb_json_enter(r, '[');
    for (size_t i = 0; i < count && gb_json_next_item(r); i++) {
        uint8_t name[GB_NAME_SIZE_MAX];
        members[i] = read_member(r, name);
        members[i].name.base = memcpy(names, name, members[i].name.len);
        names += members[i].name.len;
    }
    qsort(members, count, sizeof *members, compare_names);
    out->expected = members;
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || compare_names(&members[out->expected_count - 1], &members[i]) != 0) {
            members[out->expected_count++] = members[i];
        }
    }
    return GB_OK;
}

gb_err gb_question_decode(const gb_allocator *allocator, gb_slice text, gb_question *out)
{
    *out = (gb_question){.kind = GB_QUESTION_REPORT};
    gb_json_reader r = gb_json_read(text);
    gb_json_reader list = r;
    size_t count = 0;
    size_t names_size = 0;
    gb_json_enter(&r, '{');
    while (gb_json_next_field(&r)) {
        gb_question_kind kind = gb_json_is_field(&r, "time")       ? GB_QUESTION_TIME
                                : gb_json_is_field(&r, "trace")    ? GB_QUESTION_HOP
                                : gb_json_is_field(&r, "expected") ? GB_QUESTION_CHECK
                                                                   : GB_QUESTION_REPORT;
        if (kind <= out->kind) {
            gb_json_skip(&r);
            continue;
        }
        out->kind = kind;
        if (kind == GB_QUESTION_CHECK) {
            list = r;
            names_size = measure_members(&r, &count);
        } else {
            out->mark_size = gb_json_get_string(&r, out->mark, sizeof out->mark).len;
        }
    }
    if (!gb_json_finish(&r)) {
        return GB_EMALFORMED;
    }
    return out->kind == GB_QUESTION_CHECK ? copy_members(allocator, &list, count, names_size, out)
                                          : GB_OK;
}

const gb_expected *gb_question_find(const gb_question *question, gb_slice name)
{
    const gb_expected wanted = {.name = name};
    return question->expected_count == 0
               ? NULL
               : bsearch(&wanted, question->expected, question->expected_count, sizeof wanted,
                         compare_names);
}

bool gb_question_decode_age(gb_slice text, uint64_t *age_us)
{
    bool has_age = false;
    gb_json_reader r = gb_json_read(text);
    gb_json_enter(&r, '{');
    while (gb_json_next_field(&r)) {
        if (gb_json_is_field(&r, "age")) {
            *age_us = gb_json_get_uint(&r);
            has_age = true;
        } else {
            gb_json_skip(&r);
        }
    }
    return gb_json_finish(&r) && has_age;
}
