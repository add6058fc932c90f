/* SPDX-License-Identifier: Apache-2.0 */
#include <goferbroke/goferbroke.h>
#include <stdio.h>
int main(int argc, char **argv) /* takes keys and values: member Name b Port 0 Seeds localhost */
{
    gb_config *config = gb_config_new();
    for (int i = 1; i < argc; i += 2) {
        gb_config_set(config, argv[i], argv[i + 1], NULL); /* gb_node_start reports any error */
    }
    gb_node *node;
    gb_err_info info;
    if (gb_node_start(config, &node, &info) != GB_OK) {
        (void)fprintf(stderr, "%s\n", info.text);
        return 1;
    }
    gb_config_free(config);
    gb_node_set_string(node, "shop", "role", "web", 0);
    for (const gb_event *e; gb_node_event_wait(node, -1, &e) == GB_OK; gb_event_release(node, e)) {
        if (e->kind == GB_EVENT_MEMBER && e->change != GB_CHANGE_UPDATED) {
            const char *status[] = {"alive", "suspect", "dead", "left"};
            (void)fprintf(stderr, "%.*s: %s\n", (int)e->name.len, e->name.base, status[e->status]);
        } else if (e->kind == GB_EVENT_SEED_FAILED) {
            (void)fprintf(stderr, "cannot join yet: %.*s\n", (int)e->text.len, e->text.base);
        } else if (e->kind == GB_EVENT_REJECTED || e->kind == GB_EVENT_REPLACED) {
            (void)fprintf(stderr, "stopped: %.*s\n", (int)e->text.len, e->text.base);
            return 1;
        }
    }
    return gb_node_stop(node, NULL) != GB_OK;
}
