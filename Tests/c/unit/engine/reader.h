/* SPDX-License-Identifier: Apache-2.0 */
/* reader.h: what an application on each node observes of node 1, through events and reads. */
#ifndef GB_TEST_READER_H
#define GB_TEST_READER_H

#include "world.h"

#define READER_NODES_MAX 24

typedef struct reader {
    uint32_t set_count; /* events of the user lane */
    uint32_t delete_count;
    gb_time_us deleted_at; /* of the latest deletion */
    uint32_t restart_count;
    char restart_host[32]; /* the address in the latest restart event */
    /* Events that the application would get about a live node 1 whose tag "role" is unreadable. */
    uint32_t untagged_count;
} reader;

/* For world_options.on_event. `user` is an array of READER_NODES_MAX readers. */
void reader_on_event(world_node *node, const gb_event *event, void *user);
/* Whether a reader on node `index` finds node 1's key. A NULL `value` matches any. */
bool reader_finds(world *w, uint32_t index, const char *key, const char *value);
/* Whether a reader on node `index` finds node 1's tag "role". */
bool reader_finds_role(world *w, uint32_t index);
/* Sets a value of node 1 that expires. */
void reader_set_lease(world *w, const char *key, uint32_t ttl_ms);

#endif
