/* SPDX-License-Identifier: Apache-2.0 */
/* socket.h: a client's non-blocking socket. Deadlines are monotonic microseconds. */
#ifndef GB_TRANSPORT_CLIENT_SOCKET_H
#define GB_TRANSPORT_CLIENT_SOCKET_H

#include <goferbroke/err.h>

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* UINT64_MAX: never. */
uint64_t gb_deadline_after(uint64_t timeout_us);

static inline bool gb_socket_is_path(const char *door)
{
    return strchr(door, '/') != NULL;
}

/* Connects to a path or HOST:PORT. Errors: as gb_client_open, with a sentence in `info`. */
gb_err gb_socket_connect(const char *door, uint64_t deadline, int *fd, gb_err_info *info);

/* Waits until poll reports `events`. Errors: GB_ETIMEDOUT, GB_EIO. */
gb_err gb_socket_wait(int fd, short events, uint64_t deadline);

#endif
