/* SPDX-License-Identifier: Apache-2.0 */
/* own_size.c: the problem of own values that take much of a node's memory. */
#include "monitor/problems/conditions.h"

#include "platform/limits.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A node holds two copies of an owner's values while that owner restarts, and needs the other half
 * of its memory for tables, buffers and shared values. */
#define OWN_MEMORY_DIVISOR 4
/* Half of what the sidecars of our Kubernetes manifests may use. */
#define OWN_WARNING_SIZE_DEFAULT (UINT64_C(256) * GB_MIB)

uint64_t gb_own_warning_size(gb_memory_limit memory)
{
    if (memory.process < memory.machine) {
        return memory.process / OWN_MEMORY_DIVISOR;
    }
    uint64_t share = memory.machine / OWN_MEMORY_DIVISOR;
    return share < OWN_WARNING_SIZE_DEFAULT ? share : OWN_WARNING_SIZE_DEFAULT;
}

static uint64_t mebibytes_rounded_up(uint64_t size)
{
    return (size + GB_MIB - 1) / GB_MIB;
}

bool gb_check_own_sizes(gb_problems *problems, const gb_bridge_own_sizes *sizes,
                        uint64_t warning_size)
{
    if (sizes->total < warning_size / 100 * GB_NEAR_LIMIT_END_PERCENT) {
        gb_problems_resolve(problems, GB_PROBLEM_OWN_VALUES_LARGE, "");
        return false;
    }
    if (sizes->total < warning_size) {
        return true;
    }
    char detail[128 + GB_BRIDGE_OWNERS_MAX * (GB_NAME_SIZE_MAX + 32)];
    (void)snprintf(detail, sizeof detail,
                   "%" PRIu64 " MiB, and this node warns at %" PRIu64 " MiB; largest owners:",
                   mebibytes_rounded_up(sizes->total), mebibytes_rounded_up(warning_size));
    for (size_t i = 0; i < GB_BRIDGE_OWNERS_MAX; i++) {
        const gb_bridge_owner *owner = &sizes->largest[i];
        /* A member with a few values must not look like a cause. */
        if (owner->size <= sizes->largest[0].size / 100) {
            break;
        }
        size_t used = strlen(detail);
        (void)snprintf(detail + used, sizeof detail - used, "%s %.*s with %" PRIu64 " MiB",
                       i == 0 ? "" : ",", (int)owner->name.len, (const char *)owner->name.base,
                       mebibytes_rounded_up(owner->size));
    }
    gb_problems_observe(problems, GB_PROBLEM_OWN_VALUES_LARGE, "", detail);
    return true;
}
