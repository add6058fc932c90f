/* SPDX-License-Identifier: Apache-2.0 */
/* An application with functions named like internal ones of the static library. It must link, and
 * the library must not call the application's functions in place of its own. */
#include <goferbroke/goferbroke.h>

#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define EVENT_TIMEOUT_MS 30000

static atomic_int call_count;

void link_open(void)
{
    call_count++;
}

void peer_free(void)
{
    call_count++;
}

static void require(bool condition, const char *what)
{
    if (!condition) {
        (void)fprintf(stderr, "name clash: failed to %s\n", what);
        exit(1);
    }
}

/* Opens a node and waits until it has joined. Without a seed, the node starts a new cluster. */
static gb_node *join(gb_loop *loop, const char *name, const gb_endpoint *seed)
{
    gb_node_options options = {
        .size = sizeof options,
        .cluster = "name-clash",
        .name = name,
        .seeds = seed,
        .seed_count = seed == NULL ? 0 : 1,
    };
    gb_node *node = NULL;
    require(gb_node_open(loop, &options, &node, NULL) == GB_OK, "open a node");
    require(gb_node_join(node) == GB_OK, "start joining");
    for (bool has_joined = false; !has_joined;) {
        const gb_event *event = NULL;
        if (gb_node_event_next(node, &event) == GB_OK) {
            has_joined = event->kind == GB_EVENT_JOINED;
            gb_event_release(node, event);
        } else {
            struct pollfd events = {.fd = gb_node_event_fd(node), .events = POLLIN};
            require(poll(&events, 1, EVENT_TIMEOUT_MS) == 1, "join in time");
        }
    }
    return node;
}

int main(void)
{
    link_open();
    peer_free();

    /* Joining opens a link, and closing frees a peer. */
    gb_loop *loop = NULL;
    require(gb_loop_open(NULL, &loop, NULL) == GB_OK, "open a loop");
    gb_node *first = join(loop, "first", NULL);
    gb_endpoint seed = {.host = "127.0.0.1", .port = gb_node_port(first)};
    gb_node *second = join(loop, "second", &seed);
    require(gb_node_close(second) == GB_OK && gb_node_close(first) == GB_OK, "close the nodes");
    require(gb_loop_close(loop) == GB_OK, "close the loop");

    require(call_count == 2, "keep the library from calling the application's functions");
    puts("name clash ok");
    return 0;
}
