/* SPDX-License-Identifier: Apache-2.0 */
/* joins.c: see joins.h. An address succeeds when the member there is a live member here. */
#include "node/joins.h"

#include "engine/driver.h"
#include "node/addresses.h"
#include "node/calls.h"
#include "node/commands.h"
#include "node/node.h"
#include "node/upcalls.h"
#include "platform/alloc.h"
#include "platform/err_info.h"
#include "platform/forms.h"
#include "platform/hash.h"
#include "platform/limits.h"

#define OWN_ADDRESS_TEXT "this is the node's own address; give the address of another node"

typedef enum target_state {
    TARGET_QUEUED, /* the engine has had no room for it yet */
    TARGET_DIALLING,
    TARGET_ANSWERED, /* `member` has yet to appear among the members */
    TARGET_JOINED,
    TARGET_FAILED,
    TARGET_USELESS, /* failed, and must leave the seeds because no retry can succeed */
} target_state;

typedef struct join_target {
    target_state state;
    uint16_t port;
    char host[GB_HOST_SIZE_MAX + 1];
    char member[GB_NAME_SIZE_MAX + 1];
} join_target;

typedef struct gb_join {
    struct gb_join *next;
    uint64_t id;
    bool is_bridged; /* see gb_bridge_join_through */
    uint64_t timeout_us;
    gb_time_us deadline;
    gb_err_info failure; /* the latest */
    uint32_t first;      /* the target that is dialled first */
    uint32_t count;
    join_target targets[];
} gb_join;

static gb_address address_of(const join_target *target)
{
    return (gb_address){GB_SCOPE_PUBLIC, gb_slice_from_str(target->host), target->port};
}

static bool is_at(const join_target *target, gb_slice host, uint16_t port)
{
    return target->port == port && gb_slice_equal(gb_slice_from_str(target->host), host);
}

static void note_failure(gb_join *join, const join_target *target, gb_err code, gb_slice text)
{
    bool is_v6 = strchr(target->host, ':') != NULL;
    (void)gb_err_info_set(&join->failure, code, 0, "%s%s%s:%u: %.*s", is_v6 ? "[" : "",
                          target->host, is_v6 ? "]" : "", target->port, (int)text.len,
                          (const char *)text.base);
}

/* ---- Starting -------------------------------------------------------------------------------- */

static void dial_queued(gb_node *node, gb_join *join, gb_time_us now)
{
    for (uint32_t i = 0; i < join->count; i++) {
        join_target *target = &join->targets[(join->first + i) % join->count];
        if (target->state != TARGET_QUEUED) {
            continue;
        }
        gb_err err = gb_engine_add_joined(node->engine, now, address_of(target));
        if (err != GB_OK) {
            return; /* a later turn tries again, until the deadline */
        }
        target->state = TARGET_DIALLING;
        if (!join->is_bridged) {
            gb_engine_ensure_joining(node->engine, now);
        }
        gb_node_mark_dirty(node);
    }
}

static void refuse_own_address(gb_node *node, gb_join *join, join_target *target, gb_time_us now)
{
    target->state = TARGET_FAILED;
    note_failure(join, target, GB_EINVAL, gb_slice_from_str(OWN_ADDRESS_TEXT));
    if (join->is_bridged) {
        const gb_event event = {.kind = GB_EVENT_SEED_ANSWERED,
                                .time_us = now,
                                .name = gb_node_name(node),
                                .host = gb_slice_from_str(target->host),
                                .port = target->port};
        gb_node_notify(node, &event);
    }
}

/* Takes the call if it succeeds. */
static gb_err begin(gb_node *node, void *argument, gb_time_us now)
{
    gb_join *join = argument;
    if (atomic_load(&node->is_closed)) {
        return GB_ECLOSED;
    }
    gb_address seeds[GB_SEEDS_MAX] = {0};
    uint32_t count = 0;
    for (join_target *target = join->targets; target < join->targets + join->count; target++) {
        if (gb_node_seed_is_own(node, &(gb_endpoint){target->host, target->port})) {
            refuse_own_address(node, join, target, now);
        } else if (count < GB_SEEDS_MAX) {
            seeds[count++] = address_of(target);
        }
    }
    if (count == 0 && !join->is_bridged) {
        gb_engine_ensure_joining(node->engine, now);
    }
    /* Otherwise silent addresses at the head of a long list would hide the rest from every call. */
    if (join->count > GB_LEARNED_ADDRESSES_MAX) {
        join->first = (uint32_t)(gb_hash_mix(now) % join->count);
    }
    dial_queued(node, join, now);
    gb_node_note_seeds(node, seeds, count, now);
    join->deadline = now + join->timeout_us;
    join->next = node->joins.first;
    node->joins.first = join;
    return GB_OK;
}

static gb_join *make_join(gb_node *node, const gb_endpoint *addresses, uint32_t count)
{
    gb_join *join = gb_alloc_zeroed(node->allocator, sizeof *join + count * sizeof(join_target));
    for (uint32_t i = 0; join != NULL && i < count; i++) {
        gb_slice host = gb_slice_from_str(addresses[i].host);
        uint32_t at = 0;
        while (at < join->count && !is_at(&join->targets[at], host, addresses[i].port)) {
            at++;
        }
        if (at == join->count) {
            gb_form_copy(join->targets[at].host, host);
            join->targets[at].port = addresses[i].port;
            join->count++;
        }
    }
    return join;
}

const gb_allocator *gb_node_join_allocator(const gb_node *node)
{
    return node->allocator;
}

gb_err gb_node_start_join(gb_node *node, const gb_endpoint *addresses, uint32_t count,
                          uint64_t timeout_us, uint64_t *id, gb_err_info *info)
{
    if (!gb_node_take_place(node)) {
        return gb_err_info_set(info, GB_EOVERLOADED, 0, "%d calls are open already", GB_CALLS_MAX);
    }
    gb_err err = GB_ENOMEM;
    gb_join *join = make_join(node, addresses, count);
    if (join != NULL) {
        join->id = atomic_fetch_add(&node->calls.last_id, 1) + 1;
        join->is_bridged = id == NULL;
        if (id != NULL) {
            *id = join->id;
        }
        join->timeout_us = timeout_us;
        err = gb_command_run(node, begin, join);
    }
    if (err == GB_OK) {
        return GB_OK;
    }
    gb_free(node->allocator, join);
    (void)atomic_fetch_sub(&node->calls.open_count, 1);
    return gb_err_info_set(info, err, 0, "%s",
                           err == GB_ECLOSED ? "the node has stopped" : gb_strerror(err));
}

gb_err gb_bridge_join_through(gb_node *node, const gb_endpoint *addresses, uint32_t count,
                              uint64_t timeout_us, gb_err_info *info)
{
    for (uint32_t i = 0; i < count; i++) {
        gb_address_list checked;
        gb_err err = gb_node_check_seeds(node, &addresses[i], 1, &checked, info);
        if (err != GB_OK) {
            return err;
        }
    }
    return gb_node_start_join(node, addresses, count, timeout_us, NULL, info);
}

/* ---- Ending ---------------------------------------------------------------------------------- */

/* Reports the call at `*place`, and removes it. */
static void finish(gb_node *node, gb_join **place, gb_err code, gb_time_us now)
{
    gb_join *join = *place;
    gb_event event = {.kind = GB_EVENT_CALL_DONE, .time_us = now, .call = join->id, .code = code};
    for (uint32_t i = 0; i < join->count; i++) {
        event.count += join->targets[i].state == TARGET_JOINED ? 1 : 0;
    }
    if (code == GB_OK && event.count == 0) {
        event.code = join->failure.code;
        event.payload = gb_slice_from_str(join->failure.text);
    }
    if (join->is_bridged) {
        (void)atomic_fetch_sub(&node->calls.open_count, 1);
    } else {
        (void)gb_event_queue_stage(&node->events, &event);
    }
    *place = join->next;
    gb_free(node->allocator, join);
}

void gb_node_cancel_join(gb_node *node, uint64_t id, gb_time_us now)
{
    for (gb_join **place = &node->joins.first; *place != NULL; place = &(*place)->next) {
        if ((*place)->id == id) {
            finish(node, place, GB_ECANCELLED, now);
            return;
        }
    }
}

void gb_node_free_joins(gb_node *node)
{
    while (node->joins.first != NULL) {
        gb_join *join = node->joins.first;
        node->joins.first = join->next;
        gb_free(node->allocator, join);
    }
}

/* ---- Outcomes -------------------------------------------------------------------------------- */

static void take_outcome(gb_node *node, gb_join *join, join_target *target, const gb_event *event)
{
    if (event->kind == GB_EVENT_SEED_FAILED) {
        note_failure(join, target, event->code, event->text);
        if (!gb_engine_seed_has_untried(node->engine, address_of(target))) {
            target->state = event->code == GB_EREJECTED_ROLE ? TARGET_USELESS : TARGET_FAILED;
        }
    } else if (gb_slice_equal(event->name, gb_node_name(node))) {
        note_failure(join, target, GB_EINVAL, gb_slice_from_str(OWN_ADDRESS_TEXT));
        target->state = TARGET_USELESS;
    } else {
        gb_form_copy(target->member, event->name);
        target->state = TARGET_ANSWERED;
    }
}

void gb_node_joins_observe(gb_node *node, const gb_event *event)
{
    uint32_t kind = event->kind;
    node->joins.is_joined = node->joins.is_joined || kind == GB_EVENT_JOINED;
    if (kind == GB_EVENT_REJECTED || kind == GB_EVENT_REPLACED || kind == GB_EVENT_LEFT) {
        while (node->joins.first != NULL) {
            finish(node, &node->joins.first, GB_ECLOSED, event->time_us);
        }
    }
    if (kind != GB_EVENT_SEED_FAILED && kind != GB_EVENT_SEED_ANSWERED) {
        return;
    }
    for (gb_join *join = node->joins.first; join != NULL; join = join->next) {
        for (join_target *target = join->targets; target < join->targets + join->count; target++) {
            if (target->state == TARGET_DIALLING && is_at(target, event->host, event->port)) {
                take_outcome(node, join, target, event);
            }
        }
    }
}

static void match_member(void *user, const gb_member *member)
{
    join_target *target = user;
    if (member->status == GB_STATUS_ALIVE || member->status == GB_STATUS_SUSPECT) {
        target->state = TARGET_JOINED;
    }
}

/* Returns whether the call is over. */
static bool advance(gb_node *node, gb_join *join, gb_time_us now)
{
    const join_target *waiting = NULL;
    for (join_target *target = join->targets; target < join->targets + join->count; target++) {
        if (target->state == TARGET_ANSWERED && node->joins.is_joined) {
            (void)gb_node_member(node, gb_slice_from_str(target->member), match_member, target);
        } else if (target->state == TARGET_USELESS) {
            gb_engine_remove_joined(node->engine, address_of(target));
            gb_node_mark_dirty(node);
            target->state = TARGET_FAILED;
        }
        if (target->state != TARGET_JOINED && target->state != TARGET_FAILED) {
            waiting = target;
        }
    }
    dial_queued(node, join, now);
    if (waiting != NULL && now >= join->deadline) {
        note_failure(join, waiting, GB_ETIMEDOUT,
                     gb_slice_from_str("no answer before the timeout"));
    }
    return waiting == NULL || now >= join->deadline;
}

void gb_node_advance_joins(gb_node *node, gb_time_us now)
{
    for (gb_join **place = &node->joins.first; *place != NULL;) {
        if (advance(node, *place, now)) {
            finish(node, place, GB_OK, now);
        } else {
            place = &(*place)->next;
        }
    }
}

gb_time_us gb_node_joins_deadline(const gb_node *node)
{
    gb_time_us at = UINT64_MAX;
    for (const gb_join *join = node->joins.first; join != NULL; join = join->next) {
        at = join->deadline < at ? join->deadline : at;
    }
    return at;
}
