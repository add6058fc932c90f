/* SPDX-License-Identifier: Apache-2.0 */
/* descriptors.c: the standard descriptors and the descriptor limit. */
#include "runtime/loop/descriptors.h"

#include "platform/limits.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

void gb_fd_guard_standard(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) >= 0) {
            continue;
        }
        /* Opened in the wrong direction, it fails with EBADF like the closed descriptor did. */
        int placeholder = open("/dev/null", (fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
        if (placeholder < 0) {
            placeholder = open("/", O_RDONLY | O_CLOEXEC); /* a chroot may have no /dev */
        }
        if (placeholder > STDERR_FILENO) {
            (void)close(placeholder); /* another thread filled the gap first */
        }
    }
}

uint32_t gb_fd_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > UINT32_MAX) {
        return UINT32_MAX;
    }
    return (uint32_t)limit.rlim_cur;
}

/* The system hands out the lowest free number, so a high number shows how few are left. */
bool gb_fd_is_reserved(int fd, gb_fd_use use)
{
    uint32_t limit = gb_fd_limit();
    uint64_t reserved = limit / 8 < GB_FILES_RESERVED ? limit / 8 : GB_FILES_RESERVED;
    return (uint64_t)fd + reserved * use / 2 >= limit;
}

uint32_t gb_fd_share(void)
{
    uint32_t share = gb_fd_limit() / 4;
    return share > 2 ? share : 2;
}
