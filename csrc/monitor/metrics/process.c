/* SPDX-License-Identifier: Apache-2.0 */
/* process.c: the standard process metrics of Prometheus' client libraries. */
#include "monitor/metrics/process.h"

#ifdef __linux__

#include <dirent.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* Fields of /proc/self/stat; see proc(5). */
enum {
    FIELD_USER_TICKS = 14,
    FIELD_SYSTEM_TICKS = 15,
    FIELD_THREADS = 20,
    FIELD_START_TICKS = 22,
    FIELD_VIRTUAL_BYTES = 23,
    FIELD_RESIDENT_PAGES = 24,
    FIELD_END,
};

static bool read_status(uint64_t fields[FIELD_END])
{
    int fd = open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    char line[2048];
    ssize_t size = read(fd, line, sizeof line - 1);
    (void)close(fd);
    line[size > 0 ? size : 0] = '\0';
    /* The second field is the command's name, which may contain spaces and parentheses. */
    const char *at = strrchr(line, ')');
    for (size_t i = 3; i < FIELD_END; i++) {
        at = at == NULL ? NULL : strchr(at, ' ');
        if (at == NULL) {
            return false;
        }
        fields[i] = strtoull(++at, NULL, 10);
    }
    return true;
}

static uint64_t milliseconds_of(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Computed once, so that an adjustment of the clock does not look like a restart. */
static uint64_t boot_time_ms(void)
{
    static _Atomic uint64_t known;
    uint64_t none = 0;
    (void)atomic_compare_exchange_strong(
        &known, &none, milliseconds_of(CLOCK_REALTIME) - milliseconds_of(CLOCK_BOOTTIME));
    return atomic_load(&known);
}

static void expose_status(gb_exposition *text)
{
    uint64_t fields[FIELD_END] = {0};
    long ticks = sysconf(_SC_CLK_TCK);
    if (ticks <= 0 || !read_status(fields)) {
        return;
    }
    uint64_t cpu_ticks = fields[FIELD_USER_TICKS] + fields[FIELD_SYSTEM_TICKS];
    gb_expose_family(text, "cpu_seconds_total", "counter", "User and system CPU time.");
    gb_expose_sample(text, cpu_ticks * 1000 / (uint64_t)ticks, 3);
    gb_expose_gauge(text, "resident_memory_bytes",
                    fields[FIELD_RESIDENT_PAGES] * (uint64_t)sysconf(_SC_PAGESIZE),
                    "Resident memory.");
    gb_expose_gauge(text, "virtual_memory_bytes", fields[FIELD_VIRTUAL_BYTES], "Virtual memory.");
    gb_expose_gauge(text, "threads", fields[FIELD_THREADS], "Threads.");
    gb_expose_family(text, "start_time_seconds", "gauge",
                     "When the process started, in Unix time.");
    gb_expose_sample(text, boot_time_ms() + fields[FIELD_START_TICKS] * 1000 / (uint64_t)ticks, 3);
}

static void expose_descriptors(gb_exposition *text)
{
    DIR *directory = opendir("/proc/self/fd");
    if (directory != NULL) {
        uint64_t count = 0;
        while (readdir(directory) != NULL) {
            count++;
        }
        (void)closedir(directory);
        /* Not counted: ".", ".." and the descriptor of this listing. */
        gb_expose_gauge(text, "open_fds", count > 3 ? count - 3 : 0, "Open file descriptors.");
    }
    gb_expose_family(text, "max_fds", "gauge", "The limit of open file descriptors.");
    gb_expose_signed(text, sysconf(_SC_OPEN_MAX));
}

#endif

void gb_expose_process(gb_exposition *text)
{
    text->prefix = "process_";
#ifdef __linux__
    expose_status(text);
    expose_descriptors(text);
#endif
}
