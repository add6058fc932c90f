/* SPDX-License-Identifier: Apache-2.0 */
/* test_cgroup.c: host facts under the limits of control groups, read from simulated files. */
#include "kit/kit.h"
#include "runtime/cgroup.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

typedef struct file_content {
    const char *name; /* NULL ends a list */
    const char *text;
} file_content;

static void write_with_folders(kit *k, const file_content *content)
{
    gb_test *t = k->t;
    char path[256];
    (void)snprintf(path, sizeof path, "%s/%s", kit_directory(k), content->name);
    char *below = path + strlen(kit_directory(k)) + 1;
    for (char *slash = strchr(below, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    FILE *file = fopen(path, "w");
    expect_not_null(file);
    int written = fputs(content->text, file);
    expect_int(fclose(file), 0);
    expect_true(written >= 0);
}

/* The machine has 64 cores and 10,000 bytes of memory, of which 9,000 are available. */
static void expect_facts(gb_test *t, const file_content *files, uint32_t cores, uint64_t total,
                         uint64_t available)
{
    kit k;
    kit_open_base(&k, t);
    for (; files->name != NULL; files++) {
        write_with_folders(&k, files);
    }
    char list[128];
    (void)snprintf(list, sizeof list, "%s/list", kit_directory(&k));
    gb_host_facts facts = {.core_count = 64, .memory_total = 10000, .memory_available = 9000};
    gb_cgroup_limit_facts(list, kit_directory(&k), &facts);
    kit_close_base(&k);
    expect_uint(facts.core_count, cores);
    expect_uint(facts.memory_total, total);
    expect_uint(facts.memory_available, available);
}

GB_TEST(cgroup, version_2_takes_the_tightest_limit_of_all_ancestors)
{
    static const file_content files[] = {
        {"list", "0::/pod/app\n"},
        {"pod/app/memory.max", "max\n"},
        {"pod/app/cpu.max", "150000 100000\n"},
        {"pod/memory.max", "1000\n"},
        {"pod/memory.current", "700\n"},
        {"pod/memory.stat", "anon 400\nactive_file 100\ninactive_file 200\n"},
        {"pod/cpu.max", "800000 100000\n"},
        {NULL, NULL},
    };
    expect_facts(t, files, 2, 1000, 500);
}

GB_TEST(cgroup, version_1_finds_the_limits_of_a_container_at_the_top)
{
    static const file_content files[] = {
        {"list", "4:memory:/docker/1\n3:cpuset:/docker/1\n2:cpuacct,cpu:/docker/1\n0::/\n"},
        {"memory/memory.limit_in_bytes", "2000\n"},
        {"memory/memory.usage_in_bytes", "900\n"},
        {"memory/memory.stat", "inactive_file 1\ntotal_inactive_file 100\n"},
        {"cpu/cpu.cfs_quota_us", "50000\n"},
        {"cpu/cpu.cfs_period_us", "100000\n"},
        {NULL, NULL},
    };
    expect_facts(t, files, 1, 2000, 1200);
}

GB_TEST(cgroup, unlimited_malformed_and_missing_files_change_nothing)
{
    static const file_content files[] = {
        {"list", "nonsense\n:\n4:memory:/\n1:cpu:/\n0::/a\n"},
        {"memory/memory.limit_in_bytes", "9223372036854771712\n"},
        {"cpu/cpu.cfs_quota_us", "-1\n"},
        {"cpu/cpu.cfs_period_us", "100000\n"},
        {"cpu.max", "max 100000\n"},
        {"a/cpu.max", "100000 0\n"},
        {"a/memory.max", ""},
        {NULL, NULL},
    };
    expect_facts(t, files, 64, 10000, 9000);
    expect_facts(t, &(file_content){NULL, NULL}, 64, 10000, 9000);
}
