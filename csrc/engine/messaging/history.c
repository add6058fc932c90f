/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/messaging/history.h"

#include "platform/alloc.h"
#include "platform/hash.h"

#define HISTORY_MAX 4096u
#define KEPT_BYTES_MAX (16 * GB_MIB)

typedef struct caller_floor {
    gb_list_node node;
    uint64_t instance;
    uint64_t number;
    /* The floor for first attempts: the greatest evicted number of a call that was routed again. A
     * first attempt is sent only once, so it can be a duplicate only of such a call. With `number`
     * as its floor, a slow call would be refused once enough other calls had overtaken it. */
    uint64_t rerouted_number;
    uint64_t emitted_number; /* of the latest call with emitted events */
} caller_floor;

static bool is_floor_of(void *user, const void *item, const void *key)
{
    (void)user;
    return ((const caller_floor *)item)->instance == *(const uint64_t *)key;
}

void history_init(gb_engine *e, gb_messaging *m)
{
    gb_list_init(&m->history);
    gb_list_init(&m->kept);
    gb_list_init(&m->floor_order);
    gb_hash_map_init(&m->floors, e->allocator, is_floor_of, NULL);
}

static void drop_answer(gb_engine *e, gb_inbound *in)
{
    if (in->answer.len > 0) {
        gb_list_remove(&in->kept_node);
        e->calls.state->kept_bytes -= in->answer.len;
        gb_free(e->allocator, (void *)(uintptr_t)in->answer.base);
        in->answer = gb_slice_make(NULL, 0);
        in->code = GB_EANSWER_LOST;
    }
}

static void forget(gb_engine *e, gb_inbound *in)
{
    drop_answer(e, in);
    (void)gb_hash_map_remove(&e->calls.state->inbounds, in->id, &in->id);
    gb_free(e->allocator, in);
}

static void drop_oldest_floor(gb_engine *e)
{
    gb_messaging *m = e->calls.state;
    caller_floor *floor = GB_CONTAINER_OF(gb_list_pop_front(&m->floor_order), caller_floor, node);
    (void)gb_hash_map_remove(&m->floors, gb_hash_mix(floor->instance), &floor->instance);
    gb_free(e->allocator, floor);
}

/* Finds or makes the floor of the caller. NULL without memory. */
static caller_floor *use_floor(gb_engine *e, const gb_inbound *in)
{
    gb_messaging *m = e->calls.state;
    uint64_t hash = gb_hash_mix(in->instance);
    caller_floor *floor = gb_hash_map_find(&m->floors, hash, &in->instance);
    if (floor == NULL) {
        floor = gb_alloc_zeroed(e->allocator, sizeof *floor);
        if (floor == NULL || gb_hash_map_insert(&m->floors, hash, floor) != GB_OK) {
            gb_free(e->allocator, floor);
            return NULL;
        }
        floor->instance = in->instance;
    } else {
        gb_list_remove(&floor->node);
    }
    gb_list_push_back(&m->floor_order, &floor->node);
    /* With more floors than a cluster can have members, some belong to processes that have ended.
     * Evict the least recently used. */
    if (m->floors.count > GB_PARTICIPANTS_MAX) {
        drop_oldest_floor(e);
    }
    return floor;
}

static bool raise_floor(gb_engine *e, const gb_inbound *in)
{
    caller_floor *floor = use_floor(e, in);
    if (floor == NULL) {
        return false;
    }
    floor->number = in->number > floor->number ? in->number : floor->number;
    if (in->attempt > 1 && in->number > floor->rerouted_number) {
        floor->rerouted_number = in->number;
    }
    return true;
}

gb_err history_keep_order(gb_engine *e, const gb_inbound *in)
{
    caller_floor *floor = use_floor(e, in);
    if (floor == NULL) {
        return GB_EOVERLOADED;
    }
    if (in->number <= floor->emitted_number) {
        return GB_EANSWER_LOST;
    }
    floor->emitted_number = in->number;
    return GB_OK;
}

void history_remove(gb_engine *e, gb_inbound *in)
{
    gb_list_remove(&in->node);
    e->calls.state->history_count--;
}

void history_add(gb_engine *e, gb_inbound *in)
{
    gb_messaging *m = e->calls.state;
    if (!in->is_delivered) {
        forget(e, in);
        return;
    }
    gb_list_push_back(&m->history, &in->node);
    m->history_count++;
    while (m->history_count > HISTORY_MAX) {
        gb_inbound *oldest = GB_CONTAINER_OF(gb_list_first(&m->history), gb_inbound, node);
        if (!raise_floor(e, oldest)) {
            return;
        }
        history_remove(e, oldest);
        forget(e, oldest);
    }
}

bool history_is_forgotten(const gb_engine *e, const gb_inbound *in)
{
    const caller_floor *floor =
        gb_hash_map_find(&e->calls.state->floors, gb_hash_mix(in->instance), &in->instance);
    return floor != NULL &&
           in->number <= (in->attempt > 1 ? floor->number : floor->rerouted_number);
}

static gb_inbound *oldest_kept(const gb_messaging *m)
{
    gb_list_node *node = gb_list_first(&m->kept);
    return node == NULL ? NULL : GB_CONTAINER_OF(node, gb_inbound, kept_node);
}

void history_keep_answer(gb_engine *e, gb_inbound *in, gb_err code, gb_slice payload)
{
    gb_messaging *m = e->calls.state;
    in->code = code;
    if (payload.len == 0) {
        return;
    }
    while (m->kept_bytes + payload.len > KEPT_BYTES_MAX) {
        drop_answer(e, oldest_kept(m));
    }
    const uint8_t *copy = gb_alloc_copy(e->allocator, payload.base, payload.len);
    if (copy == NULL) {
        in->code = GB_EANSWER_LOST;
        return;
    }
    in->answer = gb_slice_make(copy, payload.len);
    m->kept_bytes += payload.len;
    gb_list_push_back(&m->kept, &in->kept_node);
    messaging_wake_at(e, oldest_kept(m)->deadline + ENGINE_S);
}

void history_work(gb_engine *e)
{
    gb_inbound *in;
    while ((in = oldest_kept(e->calls.state)) != NULL && e->now >= in->deadline) {
        drop_answer(e, in);
    }
    /* The extra second lets one wake-up drop many. */
    messaging_wake_at(e, in == NULL ? GB_NO_TIME : in->deadline + ENGINE_S);
}

void history_deinit(gb_engine *e)
{
    gb_messaging *m = e->calls.state;
    GB_LIST_EACH_SAFE(node, next, &m->history)
    {
        forget(e, GB_CONTAINER_OF(node, gb_inbound, node));
    }
    while (m->floors.count > 0) {
        drop_oldest_floor(e);
    }
    gb_hash_map_deinit(&m->floors);
}
