/* SPDX-License-Identifier: Apache-2.0 */
/* A node of the C library, as memberlist.go is one of memberlist. It prints values, joins and
 * deaths. Each line of its input is "GROUP TEXT", and sets the node's value in that group.
 *
 * usage: node KEY VALUE ...   (keys of the configuration) */
#include <goferbroke/goferbroke.h>

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void *read_commands(void *node)
{
    char line[256];
    while (fgets(line, sizeof line, stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        char *space = strchr(line, ' ');
        gb_err err = GB_EINVAL;
        if (space != NULL) {
            *space = '\0';
            err = gb_node_set_string(node, line, "value", space + 1, 0);
        }
        if (err != GB_OK) {
            (void)fprintf(stderr, "cannot set \"%s\": %s\n", line, gb_strerror(err));
            _Exit(1);
        }
    }
    return NULL;
}

static void print_line(const char *word, gb_slice text)
{
    (void)printf("%s %.*s\n", word, (int)text.len, (const char *)text.base);
}

static void print_event(const gb_event *event)
{
    if (event->kind == GB_EVENT_DELTA && event->lane == GB_LANE_USER && event->record != NULL) {
        gb_delta delta;
        gb_record_view(event->record, &delta);
        print_line("value", delta.value);
    } else if (event->kind == GB_EVENT_MEMBER && event->change != GB_CHANGE_UPDATED) {
        if (event->status == GB_STATUS_ALIVE) {
            print_line("joined", event->name);
        } else if (event->status == GB_STATUS_DEAD) {
            print_line("failed", event->name);
        }
    }
}

int main(int argc, char **argv)
{
    gb_config *config = gb_config_new();
    for (int i = 1; i < argc; i += 2) {
        (void)gb_config_set(config, argv[i], argv[i + 1], NULL); /* the start reports any error */
    }
    gb_node *node;
    gb_err_info info;
    gb_err err = gb_node_start(config, &node, &info);
    gb_config_free(config);
    if (err != GB_OK) {
        (void)fprintf(stderr, "%s\n", info.text);
        return 1;
    }
    pthread_t reader;
    if (pthread_create(&reader, NULL, read_commands, node) != 0) {
        (void)fputs("cannot start a thread\n", stderr);
        return 1;
    }
    (void)puts("ready");
    for (;;) {
        const gb_event *event;
        err = gb_node_event_next(node, &event);
        if (err == GB_EAGAIN) {
            (void)fflush(stdout);
            err = gb_node_event_wait(node, -1, &event);
        }
        if (err == GB_OK) {
            print_event(event);
            gb_event_release(node, event);
        } else if (err != GB_EAGAIN) {
            (void)fprintf(stderr, "%s\n", gb_strerror(err));
            return 1;
        }
    }
}
