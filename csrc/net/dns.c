/* SPDX-License-Identifier: Apache-2.0 */
/* dns.c: each name is looked up in a thread of its own.
 *
 * A name server that says nothing holds a lookup for many seconds. libuv's threads would resolve
 * two names at a time: members whose names are never answered would
 * keep the others from being dialled. One lookup of a name is under way,
 * however many wait for it. It keeps its turn when the dial that asked for it is over: what names
 * meant last is remembered.
 */
#include "net/dns.h"

#include "platform/alloc.h"
#include "net/srv.h"

#include <string.h>

/* Its thread writes here alone, and reads of the name what never changes. */
typedef struct dns_lookup {
    uv_async_t done;
    uv_thread_t thread;
    struct gb_dns_name *name;
    int status;
    char reason[GB_LOOKUP_REASON_SIZE];
    uint32_t count;
    struct sockaddr_storage addresses[GB_DIAL_ADDRESSES_MAX];
} dns_lookup;

typedef struct gb_dns_name {
    gb_list_node node; /* in loop->names, the one asked for last at the back */
    gb_list_node due;  /* in loop->names_due, until it is its turn */
    gb_list waiting;   /* gb_dns_request */
    gb_loop *loop;
    bool is_resolving; /* a thread looks for it */
    uint32_t count;    /* of the last answer that had any */
    struct sockaddr_storage *addresses;
    uint16_t port;
    char host[GB_HOST_SIZE_MAX + 1];
} gb_dns_name;

struct gb_dns_request {
    gb_list_node node;
    gb_dns_name *name;
    gb_dns_done_fn done;
    void *user;
};

static gb_dns_name *name_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, gb_dns_name, node);
}

static void name_free(gb_dns_name *name)
{
    gb_list_remove(&name->node);
    gb_list_remove(&name->due);
    gb_free(name->loop->allocator, name->addresses);
    gb_free(name->loop->allocator, name);
}

/* 0, or UV_ENOMEM: the former ones stay. */
static int name_remember(gb_dns_name *name, const dns_lookup *lookup)
{
    const gb_allocator *allocator = name->loop->allocator;
    struct sockaddr_storage *addresses =
        gb_alloc_array(allocator, lookup->count, sizeof *addresses);
    if (addresses == NULL) {
        return UV_ENOMEM;
    }
    memcpy(addresses, lookup->addresses, lookup->count * sizeof *addresses);
    gb_free(allocator, name->addresses);
    name->addresses = addresses;
    name->count = lookup->count;
    return 0;
}

/* Those asked for longest ago go, but for those that somebody waits for. Not while answers are
 * being told: whoever is told may ask for other names. */
static void names_trim(gb_loop *loop)
{
    GB_LIST_EACH_SAFE(node, next, &loop->names)
    {
        gb_dns_name *name = name_of(node);
        if (loop->name_count <= GB_NAMES_KEPT) {
            return;
        }
        if (!name->is_resolving && gb_list_is_empty(&name->waiting)) {
            name_free(name);
            loop->name_count--;
        }
    }
}

/* Tells all who wait. */
static void name_answered(gb_dns_name *name, int status, const char *reason)
{
    /* That nobody can say it now does not mean that it has changed. */
    bool is_said = status == 0 || status == UV_EAI_NONAME || status == UV_EAI_NODATA;
    bool is_known = status == 0 || (!is_said && name->count > 0);
    /* Those who wait now: whoever is told may ask again. */
    gb_list batch;
    gb_list_init(&batch);
    for (gb_list_node *node; (node = gb_list_pop_front(&name->waiting)) != NULL;) {
        gb_list_push_back(&batch, node);
    }
    for (gb_list_node *node; (node = gb_list_pop_front(&batch)) != NULL;) {
        gb_dns_request *request = GB_CONTAINER_OF(node, gb_dns_request, node);
        request->done(request->user, is_known ? 0 : status, is_known ? "" : reason, name->addresses,
                      is_known ? name->count : 0);
        gb_free(name->loop->allocator, request);
    }
    names_trim(name->loop);
}

static void lookup_run(void *argument)
{
    dns_lookup *lookup = argument;
    const gb_dns_name *name = lookup->name;
    lookup->status = gb_name_lookup(name->host, name->port, uv_hrtime(), lookup->addresses,
                                    &lookup->count, lookup->reason);
    (void)uv_async_send(&lookup->done);
}

static void names_look_up(gb_loop *loop);

static void on_lookup_closed(uv_handle_t *handle)
{
    dns_lookup *lookup = GB_CONTAINER_OF((uv_async_t *)handle, dns_lookup, done);
    gb_dns_name *name = lookup->name;
    gb_loop *loop = name->loop;
    int status = lookup->count > 0 ? name_remember(name, lookup) : lookup->status;
    name->is_resolving = false;
    loop->lookup_count--;
    name_answered(name, status, lookup->reason);
    gb_free(loop->allocator, lookup);
    names_look_up(loop);
}

static void on_lookup_done(uv_async_t *done)
{
    dns_lookup *lookup = GB_CONTAINER_OF(done, dns_lookup, done);
    (void)uv_thread_join(&lookup->thread); /* this was the last that it had to do */
    uv_close((uv_handle_t *)done, on_lookup_closed);
}

/* Those whose turn it is. Without memory they stay, and the dials end by their time. */
static void names_look_up(gb_loop *loop)
{
    while (loop->lookup_count < GB_LOOKUPS_MAX && !gb_list_is_empty(&loop->names_due)) {
        dns_lookup *lookup = gb_alloc_zeroed(loop->allocator, sizeof *lookup);
        if (lookup == NULL || uv_async_init(&loop->uv, &lookup->done, on_lookup_done) != 0) {
            gb_free(loop->allocator, lookup);
            return;
        }
        gb_dns_name *name = GB_CONTAINER_OF(gb_list_pop_front(&loop->names_due), gb_dns_name, due);
        name->is_resolving = true;
        loop->lookup_count++;
        lookup->name = name;
        if (uv_thread_create(&lookup->thread, lookup_run, lookup) != 0) {
            lookup->status = UV_EAGAIN;
            uv_close((uv_handle_t *)&lookup->done, on_lookup_closed);
        }
    }
}

static gb_dns_name *name_find(gb_loop *loop, const char *host, uint16_t port)
{
    GB_LIST_EACH(node, &loop->names)
    {
        gb_dns_name *name = name_of(node);
        if (name->port == port && strcmp(name->host, host) == 0) {
            gb_list_remove(node);
            gb_list_push_back(&loop->names, node);
            return name;
        }
    }
    gb_dns_name *name = gb_alloc_zeroed(loop->allocator, sizeof *name);
    if (name == NULL) {
        return NULL;
    }
    GB_ASSERT(strlen(host) < sizeof name->host);
    memcpy(name->host, host, strlen(host) + 1);
    name->port = port;
    name->loop = loop;
    gb_list_init(&name->waiting);
    gb_list_push_back(&loop->names, &name->node);
    loop->name_count++;
    return name;
}

gb_dns_request *gb_dns_start(gb_loop *loop, const char *host, uint16_t port, gb_dns_done_fn done,
                             void *user)
{
    GB_ASSERT_ON_LOOP(loop);
    gb_dns_name *name = name_find(loop, host, port);
    gb_dns_request *request =
        name == NULL ? NULL : gb_alloc_zeroed(loop->allocator, sizeof *request);
    if (request == NULL) {
        return NULL;
    }
    request->name = name;
    request->done = done;
    request->user = user;
    gb_list_push_back(&name->waiting, &request->node);
    if (!name->is_resolving && !gb_list_node_is_linked(&name->due)) {
        gb_list_push_back(&loop->names_due, &name->due);
    }
    names_look_up(loop); /* also what there was no memory for before */
    return request;
}

void gb_dns_abandon(gb_dns_request *request)
{
    gb_list_remove(&request->node);
    gb_free(request->name->loop->allocator, request);
}

uint32_t gb_dns_recall(const gb_dns_request *request, const struct sockaddr_storage **addresses)
{
    *addresses = request->name->addresses;
    return request->name->count;
}

bool gb_dns_stop(gb_loop *loop)
{
    while (gb_list_pop_front(&loop->names_due) != NULL) {
    }
    return loop->lookup_count > 0;
}

void gb_dns_deinit(gb_loop *loop)
{
    GB_ASSERT(loop->lookup_count == 0);
    while (!gb_list_is_empty(&loop->names)) {
        name_free(name_of(gb_list_first(&loop->names)));
    }
}
