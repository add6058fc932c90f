/* SPDX-License-Identifier: Apache-2.0 */
/* descriptors.h: shares the file descriptors of the process with the host. Any thread. */
#ifndef GB_TRANSPORT_LOOP_DESCRIPTORS_H
#define GB_TRANSPORT_LOOP_DESCRIPTORS_H

#include <stdbool.h>
#include <stdint.h>

/* Call this before opening descriptors. It puts a placeholder on each of stdin, stdout and stderr
 * that is closed. libuv aborts when it closes a descriptor below 3, and the host's output must not
 * end up in a socket or in the journal. */
void gb_fd_guard_standard(void);

/* The current soft limit on open descriptors, at most UINT32_MAX. */
uint32_t gb_fd_limit(void);
/* Clients may hold this many descriptors, a quarter of the limit, and unauthenticated connections
 * as many again. The limit is read each time, because an operator can raise it while a node runs.
 */
uint32_t gb_fd_share(void);

/* What a descriptor is for. Each use must leave this many halves of GB_FILES_RESERVED free, so
 * remote clients are refused first and the operator last. */
typedef enum gb_fd_use {
    GB_FD_LOCAL_CLIENT = 1,
    GB_FD_MEMBER = 2,
    GB_FD_REMOTE_CLIENT = 4,
} gb_fd_use;

/* Whether a new descriptor is one of the last ones, which this use must leave free. */
bool gb_fd_is_reserved(int fd, gb_fd_use use);

#endif
