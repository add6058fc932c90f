/* SPDX-License-Identifier: Apache-2.0 */
/* fork.h: keeps the descriptors of loops and nodes out of a forked child. Any thread.
 *
 * A descriptor that is opened through this file is "owned": the child of a fork closes it before
 * fork returns. Close an owned descriptor only through this file. Otherwise a child would close
 * whatever the host has opened under that number since. */
#ifndef GB_TRANSPORT_LOOP_FORK_H
#define GB_TRANSPORT_LOOP_FORK_H

#include <sys/socket.h>
#include <sys/types.h>
#include <uv.h>

/* A fork waits for the second call, for up to 2 s, so a descriptor and its ownership change
 * together. They nest, do not exclude other threads, and keep errno. Do not wait for a peer in
 * between. */
void gb_fork_postpone(void);
void gb_fork_allow(void);

/* How many forks lie between this process and the first one that used the library. An object that
 * was made at another depth belongs to a parent, and its threads and descriptors are gone. */
unsigned gb_fork_depth(void);

/* They run on the forking thread, and must not call the functions of this file. */
typedef struct gb_fork_hooks {
    void (*before)(void);
    void (*after_in_parent)(void);
    void (*after_in_child)(void);
} gb_fork_hooks;

/* Borrows `hooks` for good. There is room for one set. */
void gb_fork_set_hooks(const gb_fork_hooks *hooks);

/* Returns `fd`. Both ignore a negative one, and keep errno. */
int gb_fd_own(int fd);
void gb_fd_disown(int fd);

/* As openat (with mode 0600), gb_os_socket, gb_os_accept, F_DUPFD_CLOEXEC and close. */
int gb_fd_open(int directory, const char *path, int flags);
int gb_fd_socket(int family, int type);
int gb_fd_accept(int listener, struct sockaddr_storage *address);
int gb_fd_duplicate(int fd);
int gb_fd_close(int fd);

/* Moves an owned descriptor to a high number, and returns that, or `fd` if none is free. Linux
 * releases the descriptors of a killed process from the highest down, so this one goes early. */
int gb_fd_raise(int fd);

/* The io_uring descriptors that libuv 1.45 and later opens for a loop, and does not reveal. */
typedef struct gb_uv_rings {
    int fds[2];
    int count;
} gb_uv_rings;

/* As the functions of libuv that open or close descriptors. */
int gb_uv_loop_init(uv_loop_t *loop, gb_uv_rings *rings);
int gb_uv_loop_close(uv_loop_t *loop, const gb_uv_rings *rings);
int gb_uv_tcp_init(uv_loop_t *loop, uv_tcp_t *tcp, unsigned family);
int gb_uv_pipe_init(uv_loop_t *loop, uv_pipe_t *stream);
int gb_uv_tcp_connect(uv_connect_t *request, uv_tcp_t *tcp, const struct sockaddr *address,
                      uv_connect_cb done);
void gb_uv_stream_close(uv_handle_t *stream, uv_close_cb done);

#endif
