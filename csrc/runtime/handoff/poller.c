/* SPDX-License-Identifier: Apache-2.0 */
/* poller.c: one thread waits for the events of many nodes.
 *
 * Loops put entries on a stack; who waits takes all of it, and sleeps when there was nothing. A
 * turn of a loop that has something to say for sixty nodes wakes it once. */
#include "runtime/handoff/poller.h"

#include "platform/alloc.h"
#include "platform/assert.h"
#include "runtime/loop/fork.h"

#include <limits.h>
#include <stdatomic.h>
#include <uv.h>

#define NO_NODE_YET UINT_MAX

/* One that is told lies in a list of the poller, which is then the one to free it. */
enum { ENTRY_IDLE, ENTRY_TOLD, ENTRY_CLOSED };

struct gb_poll_entry {
    gb_poller *poller;
    gb_node *node;
    gb_poll_entry *next;
    atomic_int state;
};

struct gb_poller {
    const gb_allocator *allocator;
    atomic_uint fork_depth;        /* of the process that last gave it a node, or NO_NODE_YET */
    _Atomic(gb_poll_entry *) told; /* newest first */
    atomic_bool is_notified;
    atomic_bool is_asleep; /* `wake` is to be posted */
    uv_sem_t wake;
    /* who waits */
    gb_poll_entry *taken; /* oldest first */
};

gb_err gb_poller_open(const gb_allocator *allocator, gb_poller **out)
{
    allocator = allocator == NULL ? gb_allocator_default() : allocator;
    gb_poller *poller = gb_alloc_zeroed(allocator, sizeof *poller);
    if (poller == NULL) {
        return GB_ENOMEM;
    }
    poller->allocator = allocator;
    atomic_init(&poller->fork_depth, NO_NODE_YET);
    if (uv_sem_init(&poller->wake, 0) != 0) {
        gb_free(allocator, poller);
        return GB_EIO;
    }
    *out = poller;
    return GB_OK;
}

static bool poller_is_inherited(const gb_poller *poller)
{
    unsigned depth = atomic_load(&poller->fork_depth);
    return depth != NO_NODE_YET && depth != gb_fork_depth();
}

static gb_poll_entry *poller_take(gb_poller *poller)
{
    if (poller->taken == NULL) {
        gb_poll_entry *newest = atomic_exchange(&poller->told, NULL);
        while (newest != NULL) {
            gb_poll_entry *next = newest->next;
            newest->next = poller->taken;
            poller->taken = newest;
            newest = next;
        }
    }
    gb_poll_entry *entry = poller->taken;
    if (entry != NULL) {
        poller->taken = entry->next;
    }
    return entry;
}

void gb_poller_close(gb_poller *poller)
{
    if (poller == NULL || poller_is_inherited(poller)) {
        return;
    }
    for (gb_poll_entry *entry; (entry = poller_take(poller)) != NULL;) {
        GB_ASSERT(atomic_load(&entry->state) == ENTRY_CLOSED);
        gb_free(poller->allocator, entry);
    }
    uv_sem_destroy(&poller->wake);
    gb_free(poller->allocator, poller);
}

static void poller_wake(gb_poller *poller)
{
    if (atomic_exchange(&poller->is_asleep, false)) {
        uv_sem_post(&poller->wake);
    }
}

void gb_poller_notify(gb_poller *poller)
{
    atomic_store(&poller->is_notified, true);
    poller_wake(poller);
}

static void poller_sleep(gb_poller *poller)
{
    atomic_store(&poller->is_asleep, true);
    bool has_news = atomic_load(&poller->told) != NULL || atomic_load(&poller->is_notified);
    /* Who took the flag from us posts, and that must not be left for the next time. */
    if (!has_news || !atomic_exchange(&poller->is_asleep, false)) {
        uv_sem_wait(&poller->wake);
    }
}

gb_node *gb_poller_wait(gb_poller *poller)
{
    if (poller_is_inherited(poller)) {
        return NULL;
    }
    while (!atomic_exchange(&poller->is_notified, false)) {
        gb_poll_entry *entry = poller_take(poller);
        if (entry == NULL) {
            poller_sleep(poller);
            continue;
        }
        /* Read before: an idle entry goes with its node. */
        gb_node *node = entry->node;
        int state = ENTRY_TOLD;
        if (atomic_compare_exchange_strong(&entry->state, &state, ENTRY_IDLE)) {
            return node;
        }
        gb_free(poller->allocator, entry);
    }
    return NULL;
}

/* ---- Entries --------------------------------------------------------------------------------- */

gb_err gb_poll_entry_open(gb_poller *poller, gb_node *node, gb_poll_entry **out)
{
    gb_poll_entry *entry = gb_alloc_zeroed(poller->allocator, sizeof *entry);
    if (entry == NULL) {
        return GB_ENOMEM;
    }
    atomic_store(&poller->fork_depth, gb_fork_depth());
    entry->poller = poller;
    entry->node = node;
    atomic_init(&entry->state, ENTRY_IDLE);
    *out = entry;
    return GB_OK;
}

void gb_poll_entry_close(gb_poll_entry *entry)
{
    if (atomic_exchange(&entry->state, ENTRY_CLOSED) == ENTRY_IDLE) {
        gb_free(entry->poller->allocator, entry);
    }
}

void gb_poll_entry_tell(gb_poll_entry *entry)
{
    int state = ENTRY_IDLE;
    if (!atomic_compare_exchange_strong(&entry->state, &state, ENTRY_TOLD)) {
        return;
    }
    gb_poller *poller = entry->poller;
    gb_poll_entry *first = atomic_load(&poller->told);
    do {
        entry->next = first;
    } while (!atomic_compare_exchange_weak(&poller->told, &first, entry));
    poller_wake(poller);
}
