/* SPDX-License-Identifier: Apache-2.0 */
/* process.c: what the system knows about a process. Linux and macOS have no common call for it. */
#include "goferbroke_bench.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

bool gb_bench_program_path(char *path, size_t capacity)
{
    return uv_exepath(path, &capacity) == 0;
}

#if defined(__APPLE__)
#include <libproc.h>

static struct rusage_info_v4 usage_of(pid_t process)
{
    struct rusage_info_v4 usage = {0};
    (void)proc_pid_rusage(process, RUSAGE_INFO_V4, (rusage_info_t *)&usage);
    return usage;
}

uint64_t gb_bench_private_kb(int32_t process)
{
    return usage_of(process).ri_phys_footprint / 1024;
}

uint64_t gb_bench_peak_kb(void)
{
    return usage_of(getpid()).ri_lifetime_max_phys_footprint / 1024;
}
#else
/* Returns the number of the line that begins with `field`, or 0. */
static uint64_t status_field(pid_t process, const char *field)
{
    char line[256];
    (void)snprintf(line, sizeof line, "/proc/%d/status", process);
    FILE *file = fopen(line, "re");
    if (file == NULL) {
        return 0;
    }
    uint64_t value = 0;
    while (fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, field, strlen(field)) == 0) {
            value = strtoull(line + strlen(field), NULL, 10);
        }
    }
    (void)fclose(file);
    return value;
}

uint64_t gb_bench_private_kb(int32_t process)
{
    return status_field(process, "RssAnon:");
}

/* Not by getrusage, whose figure begins at that of the parent. */
uint64_t gb_bench_peak_kb(void)
{
    return status_field(getpid(), "VmHWM:");
}
#endif
