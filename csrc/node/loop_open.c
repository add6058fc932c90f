/* SPDX-License-Identifier: Apache-2.0 */
/* loop_open.c: opens a loop with the hooks that connections, DNS and nodes need. */
#include "node/node.h"

#include "platform/alloc.h"
#include "platform/err_info.h"
#include "platform/options.h"
#include "net/dns.h"
#include "net/guard.h"
#include "tls/gate.h"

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

static void on_prepare(gb_loop *loop)
{
    gb_guard_run_handshakes(loop);
    gb_conn_resume_all(loop);
}

static const gb_loop_hooks loop_hooks = {
    .prepare = on_prepare,
    .stop = gb_dns_stop,
    .end_thread = gb_tls_end_thread,
    .deinit = on_loop_deinit,
};

gb_err gb_loop_open(const gb_loop_options *options, gb_loop **out, gb_err_info *info)
{
    gb_err_info_clear(info);
    gb_loop_options full = {.size = sizeof full};
    if (options != NULL) {
        gb_err err =
            gb_options_copy(&full, sizeof full, options,
                            GB_SIZE_THROUGH(gb_loop_options, allocator), "open loop", info);
        if (err != GB_OK) {
            return err;
        }
    }
    const gb_allocator *allocator =
        full.allocator != NULL ? full.allocator : gb_allocator_default();
    return gb_loop_start(allocator, &loop_hooks, out, info);
}
