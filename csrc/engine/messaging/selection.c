/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/messaging/selection.h"

#include "platform/alloc.h"
#include "state/record.h"

#include <stdlib.h>

#define LIVE_STATUSES ((1u << GB_STATUS_ALIVE) | (1u << GB_STATUS_SUSPECT))

static bool is_member(const gb_engine *e, const gb_peer *peer)
{
    return peer != NULL && (peer->is_announced || peer_is_self(e, peer));
}

static gb_target target_of(const gb_engine *e, const gb_peer *peer, gb_slice name)
{
    gb_target target = {.name = name, .is_open = true};
    if (is_member(e, peer)) {
        target.generation = peer->generation;
        target.slot = peer->slot;
    }
    return target;
}

static bool has_tag(const gb_participant *p, const gb_tag *tag)
{
    const gb_record *record =
        gb_map_get(p, GB_LANE_MEMBERSHIP, gb_slice_from_str(GB_GROUP_TAGS), tag->key);
    return record != NULL && !gb_record_is_tombstone(record) &&
           gb_slice_equal(gb_record_value(record), tag->value);
}

static bool matches(const gb_engine *e, const gb_call *call, const gb_peer *peer)
{
    const gb_member_filter *filter = &call->filter;
    uint32_t statuses = filter->statuses != 0    ? filter->statuses
                        : filter->name_count > 0 ? UINT32_MAX
                                                 : LIVE_STATUSES;
    if ((statuses & (1u << peer->status)) == 0 ||
        (call->kind == GB_CALL_RECEIPT && peer_is_self(e, peer))) {
        return false;
    }
    for (uint32_t i = 0; i < filter->tag_count; i++) {
        if (!has_tag(gb_map_find_shown(e->map, peer_name(e, peer), GB_LANE_MEMBERSHIP),
                     &filter->tags[i])) {
            return false;
        }
    }
    return true;
}

static int compare_names(const void *a, const void *b)
{
    return gb_slice_compare(((const gb_target *)a)->name, ((const gb_target *)b)->name);
}

static void select_named(const gb_engine *e, const gb_call *call, gb_selection_list *out)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < call->filter.name_count; i++) {
        const gb_peer *peer = peer_named(e, call->filter.names[i]);
        if (!is_member(e, peer) || matches(e, call, peer)) {
            out->targets[count++] = target_of(e, peer, call->filter.names[i]);
        }
    }
    qsort(out->targets, count, sizeof *out->targets, compare_names);
    for (uint32_t i = 0; i < count; i++) {
        if (i == 0 || compare_names(&out->targets[i], &out->targets[out->count - 1]) != 0) {
            out->targets[out->count++] = out->targets[i];
        }
    }
}

bool selection_make(const gb_engine *e, const gb_call *call, gb_selection_list *out)
{
    *out = (gb_selection_list){.targets = &out->only};
    if (call->kind == GB_CALL_REQUEST) {
        out->only = target_of(e, peer_named(e, call->to), call->to);
        out->count = 1;
    }
    if (call->kind == GB_CALL_REQUEST || call->kind == GB_CALL_SYNC) {
        return true;
    }
    uint32_t names = call->filter.name_count;
    out->targets =
        gb_alloc_array(e->allocator, names > 0 ? names : e->members.peer_count, sizeof out->only);
    if (out->targets == NULL) {
        return false;
    }
    if (names > 0) {
        select_named(e, call, out);
        return true;
    }
    for (uint32_t slot = 0; slot < e->members.peer_count; slot++) {
        const gb_peer *peer = e->members.peers[slot];
        if (is_member(e, peer) && matches(e, call, peer)) {
            out->targets[out->count++] = target_of(e, peer, peer_name(e, peer));
        }
    }
    return true;
}

void selection_free(const gb_engine *e, gb_selection_list *list)
{
    if (list->targets != &list->only) {
        gb_free(e->allocator, list->targets);
    }
}

size_t gb_selection_size(const gb_selection_list *list)
{
    size_t size = list->count * sizeof(gb_target);
    for (uint32_t i = 0; i < list->count; i++) {
        size += list->targets[i].name.len;
    }
    return size;
}

void gb_selection_store(const gb_selection_list *list, gb_target *memory)
{
    uint8_t *at = (uint8_t *)&memory[list->count];
    for (uint32_t i = 0; i < list->count; i++) {
        memory[i] = list->targets[i];
        memory[i].name = slice_move(list->targets[i].name, &at);
    }
}

gb_member_filter *gb_selection_copy_filter(const gb_engine *e, const gb_member_filter *filter)
{
    size_t size = sizeof *filter;
    for (uint32_t i = 0; i < filter->name_count; i++) {
        size += sizeof(gb_slice) + filter->names[i].len;
    }
    for (uint32_t i = 0; i < filter->tag_count; i++) {
        size += sizeof(gb_tag) + filter->tags[i].key.len + filter->tags[i].value.len;
    }
    gb_member_filter *copy = gb_alloc(e->allocator, size);
    if (copy == NULL) {
        return NULL;
    }
    gb_slice *names = (gb_slice *)(void *)(copy + 1);
    gb_tag *tags = (gb_tag *)(void *)(names + filter->name_count);
    uint8_t *at = (uint8_t *)(tags + filter->tag_count);
    for (uint32_t i = 0; i < filter->name_count; i++) {
        names[i] = slice_move(filter->names[i], &at);
    }
    for (uint32_t i = 0; i < filter->tag_count; i++) {
        tags[i].key = slice_move(filter->tags[i].key, &at);
        tags[i].value = slice_move(filter->tags[i].value, &at);
    }
    *copy = *filter;
    copy->names = names;
    copy->tags = tags;
    return copy;
}
