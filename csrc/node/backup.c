/* SPDX-License-Identifier: Apache-2.0 */
/* backup.c: begins a backup on the loop. */
#include "node/commands.h"

#include <goferbroke_backup.h>

static gb_err run_backup_open(gb_node *node, void *argument, gb_time_us now)
{
    (void)now;
    return node->store != NULL ? gb_store_open_backup(node->store, argument) : GB_EINVAL;
}

gb_err gb_bridge_backup_open(gb_node *node, struct gb_backup **out)
{
    return gb_command_run(node, run_backup_open, out);
}
