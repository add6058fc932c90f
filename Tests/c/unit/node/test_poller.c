/* SPDX-License-Identifier: Apache-2.0 */
/* test_poller.c: one thread that waits for the events of many nodes. */
#include "support/gb_test.h"
#include "kit/kit.h"
#include "runtime/handoff/poller.h"

#include <pthread.h>
#include <stdatomic.h>

#define NODES 8
#define ROUNDS 20000

/* Entries are all that a poller knows: any address does for a node. */
static gb_node *node_at(int *place)
{
    return (gb_node *)place;
}

GB_TEST(poller, who_was_told_of_is_returned_once_in_order)
{
    gb_poller *poller;
    expect_ok(gb_poller_open(t->allocator, &poller));
    int places[3];
    gb_poll_entry *entries[3];
    for (int i = 0; i < 3; i++) {
        expect_ok(gb_poll_entry_open(poller, node_at(&places[i]), &entries[i]));
    }
    gb_poll_entry_tell(entries[1]);
    gb_poll_entry_tell(entries[0]);
    gb_poll_entry_tell(entries[1]);
    expect_true(gb_poller_wait(poller) == node_at(&places[1]));
    gb_poll_entry_tell(entries[1]);
    expect_true(gb_poller_wait(poller) == node_at(&places[0]));
    expect_true(gb_poller_wait(poller) == node_at(&places[1]));
    gb_poller_notify(poller);
    expect_true(gb_poller_wait(poller) == NULL);
    for (int i = 0; i < 3; i++) {
        gb_poll_entry_close(entries[i]);
    }
    gb_poller_close(poller);
}

GB_TEST(poller, who_was_closed_is_returned_no_more)
{
    gb_poller *poller;
    expect_ok(gb_poller_open(t->allocator, &poller));
    int places[3];
    gb_poll_entry *entries[3];
    for (int i = 0; i < 3; i++) {
        expect_ok(gb_poll_entry_open(poller, node_at(&places[i]), &entries[i]));
        gb_poll_entry_tell(entries[i]);
    }
    gb_poll_entry_close(entries[0]);
    expect_true(gb_poller_wait(poller) == node_at(&places[1]));
    gb_poll_entry_close(entries[1]);
    gb_poll_entry_close(entries[2]);
    gb_poller_close(poller);
}

typedef struct producer {
    gb_poll_entry *entry;
    atomic_uint told; /* as events that wait: what the last word was about */
    unsigned seen;
} producer;

static void *tell_often(void *argument)
{
    producer *self = argument;
    for (unsigned i = 1; i <= ROUNDS; i++) {
        atomic_store(&self->told, i);
        gb_poll_entry_tell(self->entry);
    }
    return NULL;
}

/* The last word of each arrives, whatever the waiter was doing. */
GB_TEST(poller, no_word_of_many_threads_is_missed)
{
    gb_poller *poller;
    expect_ok(gb_poller_open(NULL, &poller));
    static producer producers[NODES];
    pthread_t threads[NODES];
    for (int i = 0; i < NODES; i++) {
        atomic_init(&producers[i].told, 0);
        producers[i].seen = 0;
        expect_ok(gb_poll_entry_open(poller, (gb_node *)&producers[i], &producers[i].entry));
    }
    for (int i = 0; i < NODES; i++) {
        expect_int(pthread_create(&threads[i], NULL, tell_often, &producers[i]), 0);
    }
    for (int left = NODES; left > 0;) {
        producer *told = (producer *)gb_poller_wait(poller);
        unsigned now = atomic_load(&told->told);
        left -= now == ROUNDS && told->seen != ROUNDS ? 1 : 0;
        told->seen = now;
    }
    for (int i = 0; i < NODES; i++) {
        (void)pthread_join(threads[i], NULL);
        gb_poll_entry_close(producers[i].entry);
    }
    gb_poller_close(poller);
}

GB_TEST(poller, one_thread_hears_two_nodes_find_each_other)
{
    kit k;
    kit_open(&k, t);
    gb_poller *poller;
    expect_ok(gb_poller_open(&k.memory.allocator, &poller));
    gb_node_options options = kit_options("a");
    options.poller = poller;
    gb_node *a = kit_node(&k, &options);
    expect_int(gb_node_event_fd(a), -1);
    const gb_endpoint seed = {"127.0.0.1", gb_node_port(a)};
    options.name = "b";
    options.seeds = &seed;
    options.seed_count = 1;
    gb_node *b = kit_node(&k, &options);
    expect_ok(gb_node_join(a));
    expect_ok(gb_node_join(b));
    bool has_met[2] = {false, false};
    while (!has_met[0] || !has_met[1]) {
        gb_node *node = gb_poller_wait(poller);
        expect_true(node == a || node == b);
        const gb_event *event;
        while (gb_node_event_next(node, &event) == GB_OK) {
            has_met[node == b] |= event->kind == GB_EVENT_MEMBER &&
                                  gb_slice_equal(event->name, gb_node_name(node == a ? b : a));
            gb_event_release(node, event);
        }
    }
    gb_node_event_again(a);
    while (gb_poller_wait(poller) != a) {
    }
    expect_ok(gb_node_close(a));
    expect_ok(gb_node_close(b));
    gb_poller_close(poller);
    kit_close(&k);
}
