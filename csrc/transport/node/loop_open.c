/* SPDX-License-Identifier: Apache-2.0 */
/* loop_open.c: opens a loop with the hooks that connections, DNS and nodes need. */
#include "transport/node/node.h"

#include "platform/alloc.h"
#include "platform/err_info.h"
#include "transport/net/dns.h"

static void on_loop_deinit(gb_loop *loop)
{
    gb_dns_deinit(loop);
    while (loop->shells != NULL) {
        gb_node *shell = loop->shells;
        loop->shells = shell->next_shell;
        gb_event_pool_clear(&shell->event_pool, loop->allocator);
        gb_free(loop->allocator, shell);
    }
}

static const gb_loop_hooks loop_hooks = {
    .prepare = gb_conn_resume_all,
    .stop = gb_dns_stop,
    .deinit = on_loop_deinit,
};

gb_err gb_loop_open(const gb_loop_options *options, gb_loop **out, gb_err_info *info)
{
    gb_err_info_clear(info);
    if (options != NULL && options->size != sizeof *options) {
        return gb_err_info_set(info, GB_EINVAL, 0, "open loop: options of another version");
    }
    const gb_allocator *allocator =
        options != NULL && options->allocator != NULL ? options->allocator : gb_allocator_default();
    return gb_loop_start(allocator, &loop_hooks, out, info);
}
