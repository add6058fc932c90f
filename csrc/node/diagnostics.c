/* SPDX-License-Identifier: Apache-2.0 */
/* diagnostics.c: traces, test dials, lane versions and token checks for the host's monitoring. */
#include <goferbroke/diagnostics.h>

#include "engine/driver.h"
#include "platform/utf8.h"
#include "state/map.h"
#include "node/node.h"

#include "node/commands.h"

typedef struct version_request {
    gb_member_versions *entries;
    size_t count;
} version_request;

typedef struct dial_request {
    gb_slice name;
    uint64_t generation;
    gb_time_us timeout_us;
} dial_request;

static gb_err run_dial(gb_node *node, void *argument, gb_time_us now)
{
    const dial_request *request = argument;
    return gb_engine_dial(node->engine, now, request->name, request->generation,
                          request->timeout_us, false);
}

gb_err gb_node_dial(gb_node *node, gb_slice name, uint64_t generation, gb_time_us timeout_us)
{
    if (gb_name_validate(name) != GB_OK) {
        return GB_EINVAL;
    }
    dial_request request = {.name = name, .generation = generation, .timeout_us = timeout_us};
    return gb_command_run(node, run_dial, &request);
}

static gb_err run_trace(gb_node *node, void *argument, gb_time_us now)
{
    const gb_slice *mark = argument;
    return gb_engine_trace(node->engine, now, *mark);
}

gb_err gb_node_trace(gb_node *node, gb_slice mark)
{
    if (mark.len > GB_TRACE_MARK_SIZE_MAX || gb_name_validate(mark) != GB_OK) {
        return GB_EINVAL;
    }
    return gb_command_run(node, run_trace, &mark);
}

static gb_err run_read_versions(gb_node *node, void *argument, gb_time_us now)
{
    (void)now;
    const version_request *request = argument;
    for (size_t i = 0; i < request->count; i++) {
        gb_member_versions *entry = &request->entries[i];
        const gb_participant *p = gb_map_find(node->map, entry->name);
        entry->generation = p == NULL ? 0 : p->generation;
        for (size_t lane = 0; lane < GB_LANE_COUNT; lane++) {
            entry->version[lane] = p == NULL ? 0 : gb_map_version(p, (gb_lane)lane);
        }
    }
    return GB_OK;
}

gb_err gb_node_read_versions(gb_node *node, gb_member_versions *entries, size_t count)
{
    if (entries == NULL && count > 0) {
        return GB_EINVAL;
    }
    version_request request = {.entries = entries, .count = count};
    return gb_command_run(node, run_read_versions, &request);
}

bool gb_node_check_token(gb_node *node, gb_slice token, bool *is_read_only)
{
    if (gb_node_is_inherited(node)) {
        *is_read_only = true;
        return false;
    }
    gb_reloader_state state;
    gb_reloader_read(node->security.reloader, &state);
    gb_access access = gb_security_check_token(state.security, token);
    gb_security_release(state.security);
    *is_read_only = access != GB_ACCESS_READ_WRITE;
    return access == GB_ACCESS_READ_ONLY || access == GB_ACCESS_READ_WRITE;
}
