/* SPDX-License-Identifier: Apache-2.0 */
/* cgroup.c: reads the limits of control groups from their files. */
#include "runtime/cgroup.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Reads the number at `position` (from 0) after `prefix`, on the first line that starts with it.
 * Returns false for anything else, including "max" and -1, which mean that there is no limit. */
static bool read_number(const char *folder, const char *name, const char *prefix, int position,
                        uint64_t *out)
{
    char path[PATH_MAX];
    int size = snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *file = size > 0 && (size_t)size < sizeof path ? fopen(path, "re") : NULL;
    if (file == NULL) {
        return false;
    }
    char line[128];
    char *at = NULL;
    while (at == NULL && fgets(line, sizeof line, file) != NULL) {
        at = strncmp(line, prefix, strlen(prefix)) == 0 ? line + strlen(prefix) : NULL;
    }
    (void)fclose(file);
    for (int i = 0; at != NULL && *at >= '0' && *at <= '9'; i++) {
        uint64_t number = strtoull(at, &at, 10);
        if (i == position) {
            *out = number;
            return true;
        }
        at += strspn(at, " ");
    }
    return false;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static void limit_memory(const char *folder, bool is_v2, gb_host_facts *facts)
{
    uint64_t limit = 0;
    uint64_t used = 0;
    uint64_t cache = 0;
    if (!read_number(folder, is_v2 ? "memory.max" : "memory.limit_in_bytes", "", 0, &limit)) {
        return;
    }
    (void)read_number(folder, is_v2 ? "memory.current" : "memory.usage_in_bytes", "", 0, &used);
    /* The kernel drops inactive file pages before it enforces the limit. */
    (void)read_number(folder, "memory.stat", is_v2 ? "inactive_file " : "total_inactive_file ", 0,
                      &cache);
    used -= smaller(cache, used);
    facts->memory_total = smaller(facts->memory_total, limit);
    facts->memory_available = smaller(facts->memory_available, limit - smaller(used, limit));
}

static void limit_cores(const char *folder, bool is_v2, gb_host_facts *facts)
{
    uint64_t quota = 0;
    uint64_t period = 0;
    if (read_number(folder, is_v2 ? "cpu.max" : "cpu.cfs_quota_us", "", 0, &quota) &&
        read_number(folder, is_v2 ? "cpu.max" : "cpu.cfs_period_us", "", is_v2 ? 1 : 0, &period) &&
        quota > 0 && period > 0) {
        facts->core_count = (uint32_t)smaller(facts->core_count, (quota - 1) / period + 1);
    }
}

/* Applies `limit` to a group and each of its ancestors. `hierarchy` is empty for version 2. In a
 * container only the top folder may exist, and it then stands for the container's own group. */
static void walk_up(const char *mount, const char *hierarchy, const char *group,
                    void (*limit)(const char *folder, bool is_v2, gb_host_facts *facts),
                    gb_host_facts *facts)
{
    char folder[PATH_MAX];
    int size = snprintf(folder, sizeof folder, "%s%s%s", mount, hierarchy, group);
    if (size < 0 || (size_t)size >= sizeof folder) {
        return;
    }
    char *below_top = folder + strlen(mount) + strlen(hierarchy);
    for (;;) {
        limit(folder, hierarchy[0] == '\0', facts);
        char *slash = strrchr(below_top, '/');
        if (slash == NULL) {
            return;
        }
        *slash = '\0';
    }
}

/* `line` is "ID:CONTROLLERS:GROUP". Version 2 lists no controllers. */
static void limit_by_line(char *line, const char *mount, gb_host_facts *facts)
{
    line[strcspn(line, "\n")] = '\0';
    char *controllers = strchr(line, ':');
    char *group = controllers == NULL ? NULL : strchr(controllers + 1, ':');
    if (group == NULL) {
        return;
    }
    controllers++;
    *group++ = '\0';
    if (controllers[0] == '\0') {
        walk_up(mount, "", group, limit_memory, facts);
        walk_up(mount, "", group, limit_cores, facts);
    }
    char *rest = NULL;
    for (char *name = strtok_r(controllers, ",", &rest); name != NULL;
         name = strtok_r(NULL, ",", &rest)) {
        if (strcmp(name, "memory") == 0) {
            walk_up(mount, "/memory", group, limit_memory, facts);
        } else if (strcmp(name, "cpu") == 0) {
            walk_up(mount, "/cpu", group, limit_cores, facts);
        }
    }
}

void gb_cgroup_limit_facts(const char *list, const char *mount, gb_host_facts *facts)
{
    FILE *file = fopen(list, "re");
    if (file == NULL) {
        return;
    }
    char line[PATH_MAX];
    while (fgets(line, sizeof line, file) != NULL) {
        limit_by_line(line, mount, facts);
    }
    (void)fclose(file);
}
