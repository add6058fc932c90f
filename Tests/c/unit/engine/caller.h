/* SPDX-License-Identifier: Apache-2.0 */
/* caller.h: a world whose nodes serve the topic "echo", and a record of what their calls did. */
#ifndef GB_TEST_CALLER_H
#define GB_TEST_CALLER_H

#include "world.h"

#include <goferbroke/messaging.h>

/* The record of the call that was started last. */
typedef struct caller {
    world *world;
    uint64_t id;
    bool is_done;
    gb_err code;
    size_t answer_size;
    char answer[64];
    uint32_t answer_count;
    gb_err codes[WORLD_NODES_MAX];     /* of GB_EVENT_ANSWER; GB_EAGAIN: none came */
    uint32_t runs[WORLD_NODES_MAX];    /* GB_EVENT_CALL and GB_EVENT_USER */
    uint32_t cancels[WORLD_NODES_MAX]; /* GB_EVENT_CALL_CANCELLED */
    uint64_t held[WORLD_NODES_MAX];    /* the call that a slow node has not answered */
    bool is_slow[WORLD_NODES_MAX];
    char context[64]; /* that a handler got last */
} caller;

/* Starts the nodes, and runs until the cluster is quiet. The nodes from `first_old` on, in steps of
 * `old_step`, take no calls; `old_step` 0: all take them. */
void caller_open(caller *c, gb_test *t, world_options options, uint32_t first_old,
                 uint32_t old_step);
/* Fills in `size`, and where they are zero, the topic and a timeout of 10 s. */
void caller_start(caller *c, uint32_t from, gb_call call);
/* Runs until the call has ended, and returns its code. */
gb_err caller_wait(caller *c);
gb_err caller_call(caller *c, uint32_t from, gb_call call);
void caller_release(caller *c, uint32_t index);
gb_call caller_request(const caller *c, uint32_t to, const char *payload);
uint64_t caller_frames(const caller *c);

#endif
