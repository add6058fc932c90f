/* SPDX-License-Identifier: Apache-2.0 */
/* memory_limit.c: see memory_limit.h. */
#include "runtime/memory_limit.h"

#include "runtime/cgroup.h"

#include <sys/resource.h>
#include <uv.h>

static uint64_t lowered_to_rlimit(uint64_t size, const struct rlimit *limit)
{
    return limit->rlim_cur != RLIM_INFINITY && limit->rlim_cur < size ? limit->rlim_cur : size;
}

gb_memory_limit gb_memory_limit_read(void)
{
    gb_host_facts facts = {.memory_total = UINT64_MAX};
    gb_cgroup_limit_facts("/proc/self/cgroup", "/sys/fs/cgroup", &facts);
    uint64_t process = facts.memory_total;
    struct rlimit limit;
    if (getrlimit(RLIMIT_DATA, &limit) == 0) {
        process = lowered_to_rlimit(process, &limit);
    }
    if (getrlimit(RLIMIT_AS, &limit) == 0) {
        process = lowered_to_rlimit(process, &limit);
    }
    uint64_t machine = uv_get_total_memory();
    return (gb_memory_limit){.machine = machine != 0 ? machine : UINT64_MAX, .process = process};
}
