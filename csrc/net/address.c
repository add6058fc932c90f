/* SPDX-License-Identifier: Apache-2.0 */
/* address.c: addresses as texts, scopes, listening sockets. */
#include "net/address.h"

#include <goferbroke/message.h>
#include <goferbroke/network.h>

#include "net/interfaces.h"
#include "platform/assert.h"
#include "platform/err_info.h"
#include "platform/ipv4.h"
#include "platform/limits.h"
#include "runtime/loop/os.h"
#include "runtime/loop/fork.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#define LISTEN_BACKLOG 511
/* Unlike TCP, a Unix socket with a full backlog fails a connect that does not block. */
#define UNIX_LISTEN_BACKLOG 4096

gb_err gb_err_from_errno(int code)
{
    switch (code) {
    case 0:
        return GB_OK;
    case EADDRINUSE:
        return GB_EADDRINUSE;
    case EACCES:
    case EPERM:
    case EROFS:
        return GB_EACCES;
    case EADDRNOTAVAIL:
        return GB_EHOST; /* not an address of this machine */
    case ECONNREFUSED:
        return GB_ECONNREFUSED;
    case ECONNRESET:
        return GB_ECONNRESET;
    case EPIPE:
        return GB_EPIPE;
    case ETIMEDOUT:
        return GB_ETIMEDOUT;
    case EHOSTUNREACH:
    case ENETUNREACH:
        return GB_EUNREACHABLE;
    case ENOENT:
        return GB_ENOTFOUND;
    case ENOMEM:
        return GB_ENOMEM;
    default:
        return GB_EIO;
    }
}

/* ---- Texts ---------------------------------------------------------------------------------- */

void gb_address_text(const char *host, uint16_t port, char *out, size_t size)
{
    bool has_colon = strchr(host, ':') != NULL;
    (void)snprintf(out, size, has_colon ? "[%s]:%u" : "%s:%u", host, (unsigned)port);
}

void gb_sockaddr_host(const struct sockaddr_storage *address, char *host, size_t size,
                      uint16_t *port)
{
    host[0] = '\0';
    *port = 0;
    if (address->ss_family == AF_INET) {
        const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;
        (void)uv_ip4_name(v4, host, size);
        *port = ntohs(v4->sin_port);
    } else if (address->ss_family == AF_INET6) {
        const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
        (void)uv_ip6_name(v6, host, size);
        *port = ntohs(v6->sin6_port);
    }
}

/* ---- Scopes --------------------------------------------------------------------------------- */

bool gb_sockaddr_parse(const char *host, uint16_t port, struct sockaddr_storage *out)
{
    memset(out, 0, sizeof *out);
    return uv_ip4_addr(host, port, (struct sockaddr_in *)out) == 0 ||
           uv_ip6_addr(host, port, (struct sockaddr_in6 *)out) == 0;
}

static uint8_t class_of_v4(uint32_t address)
{
    if (address == INADDR_ANY) {
        return GB_ADDRESS_WILDCARD;
    }
    if (address >> 24 == 127) {
        return GB_ADDRESS_LOOPBACK;
    }
    if (address >> 24 == 10 || address >> 20 == 0xac1 || address >> 16 == 0xc0a8) {
        return GB_ADDRESS_PRIVATE;
    }
    if (address >> 16 == 0xa9fe) {
        return GB_ADDRESS_LINK_LOCAL;
    }
    return address >> 22 == 0x191 ? GB_ADDRESS_SHARED : GB_ADDRESS_GLOBAL;
}

static uint8_t class_of(const struct sockaddr_storage *address)
{
    if (address->ss_family == AF_INET) {
        return class_of_v4(ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr));
    }
    if (address->ss_family != AF_INET6) {
        return GB_ADDRESS_UNKNOWN;
    }
    const struct in6_addr *v6 = &((const struct sockaddr_in6 *)address)->sin6_addr;
    if (IN6_IS_ADDR_UNSPECIFIED(v6)) {
        return GB_ADDRESS_WILDCARD;
    }
    if (IN6_IS_ADDR_LOOPBACK(v6)) {
        return GB_ADDRESS_LOOPBACK;
    }
    if (IN6_IS_ADDR_V4MAPPED(v6)) {
        const uint8_t *b = v6->s6_addr + 12;
        return class_of_v4((uint32_t)b[0] << 24 | (uint32_t)b[1] << 16 | (uint32_t)b[2] << 8 |
                           b[3]);
    }
    if (IN6_IS_ADDR_LINKLOCAL(v6)) {
        return GB_ADDRESS_LINK_LOCAL;
    }
    return (v6->s6_addr[0] & 0xfe) == 0xfc ? GB_ADDRESS_PRIVATE : GB_ADDRESS_GLOBAL;
}

uint32_t gb_address_class(const char *host)
{
    struct sockaddr_storage address;
    return host != NULL && gb_sockaddr_parse(host, 0, &address) ? class_of(&address)
                                                                : GB_ADDRESS_UNKNOWN;
}

uint8_t gb_class_scope(uint32_t address_class)
{
    return address_class == GB_ADDRESS_LOOPBACK ? GB_SCOPE_LOCAL
           : address_class == GB_ADDRESS_GLOBAL ? GB_SCOPE_PUBLIC
                                                : GB_SCOPE_PRIVATE;
}

static int resolve(const char *host, uint16_t port, int flags, struct addrinfo **out)
{
    struct addrinfo hints;
    memset(&hints, 0, sizeof hints);
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_protocol = IPPROTO_TCP;
    hints.ai_flags = flags;
    char service[8];
    (void)snprintf(service, sizeof service, "%u", (unsigned)port);
    return getaddrinfo(gb_host_query(host), service, &hints, out);
}

void gb_host_resolve(const char *host, char *out, size_t size)
{
    out[0] = '\0';
    struct addrinfo *found = NULL;
    if (resolve(host, 0, 0, &found) != 0) {
        return;
    }
    int best = 0;
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
        struct sockaddr_storage address = {0};
        memcpy(&address, at->ai_addr, at->ai_addrlen);
        int rank = (class_of(&address) == GB_ADDRESS_LOOPBACK ? 1 : 3) +
                   (at->ai_family == AF_INET ? 1 : 0);
        if (rank > best) {
            uint16_t port;
            gb_sockaddr_host(&address, out, size, &port);
            best = rank;
        }
    }
    freeaddrinfo(found);
}

uint8_t gb_host_scope(const char *host)
{
    uint32_t kind = strcmp(host, "localhost") == 0 ? GB_ADDRESS_LOOPBACK : gb_address_class(host);
    return kind == GB_ADDRESS_UNKNOWN ? GB_SCOPE_PUBLIC : gb_class_scope(kind);
}

const char *gb_status_text(int status)
{
    switch (status) {
    case UV_EAI_NONAME:
    case UV_EAI_NODATA:
        return "unknown host";
    case UV_EAI_AGAIN:
        return "the DNS server did not answer";
    default:
        return uv_strerror(status);
    }
}

bool gb_host_is_wildcard(const char *host)
{
    return gb_address_class(host) == GB_ADDRESS_WILDCARD;
}

/* ---- Listening ------------------------------------------------------------------------------ */

/* 0, or an errno; `*fd` is then closed. Without `out`, it only tries to bind. */
static int listen_at(const struct addrinfo *address, int type, int *out)
{
    int fd = gb_fd_socket(address->ai_family, type);
    if (fd < 0) {
        return errno == EAFNOSUPPORT ? EADDRNOTAVAIL : errno;
    }
    int on = type == SOCK_STREAM;
    /* A restarted node gets its port back although old connections are still in TIME_WAIT. */
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, address->ai_addr, address->ai_addrlen) != 0 ||
        (out != NULL && listen(fd, LISTEN_BACKLOG) != 0)) {
        int code = errno;
        (void)gb_fd_close(fd);
        return code;
    }
    if (out == NULL) {
        (void)gb_fd_close(fd);
    } else {
        *out = fd;
    }
    return 0;
}

static gb_err listen_on_host(const char *host, uint16_t port, int type, int *fd,
                             struct sockaddr_storage *tried, gb_err_info *info)
{
    if (gb_ipv4_check(gb_slice_from_str(host), info) != GB_OK) {
        return GB_EINVAL;
    }
    char text[GB_ERROR_TEXT_MAX + 1];
    gb_address_text(host, port, text, sizeof text);
    struct addrinfo *found = NULL;
    int status = resolve(host, port, 0, &found);
    if (status != 0) {
        char hint[GB_ERROR_TEXT_MAX + 1];
        gb_interfaces_hint(hint, sizeof hint);
        return gb_err_info_set(info, GB_EHOST, 0, "listen on %s: unknown host or interface (%s)%s",
                               text, gai_strerror(status), hint);
    }
    /* IPv4 first: of the two that "localhost" is, the one that every machine has. The next address
     * is tried only where the machine has not this one: a port that is in use at 127.0.0.1 is in
     * use, also if it is free at ::1, where nobody would look for this node. */
    const int families[] = {AF_INET, AF_INET6};
    int code = EADDRNOTAVAIL;
    for (size_t i = 0; i < 2 && code == EADDRNOTAVAIL; i++) {
        for (const struct addrinfo *at = found; at != NULL && code == EADDRNOTAVAIL;
             at = at->ai_next) {
            if (at->ai_family == families[i]) {
                memcpy(tried, at->ai_addr, at->ai_addrlen);
                code = listen_at(at, type, fd);
            }
        }
    }
    freeaddrinfo(found);
    if (code != 0) {
        return gb_err_info_set(info, gb_err_from_errno(code), -code, "listen on %s: %s", text,
                               code == EADDRINUSE ? gb_strerror(GB_EADDRINUSE)
                                                  : uv_strerror(-code));
    }
    return GB_OK;
}

gb_err gb_bind_check(const char *host, uint16_t port, int type, struct sockaddr_storage *tried,
                     gb_err_info *info)
{
    return listen_on_host(host, port, type, NULL, tried, info);
}

gb_err gb_listen_tcp(const char *host, uint16_t port, int *fd, struct sockaddr_storage *bound,
                     gb_err_info *info)
{
    GB_ASSERT(fd != NULL);
    gb_err err = listen_on_host(host, port, SOCK_STREAM, fd, bound, info);
    if (err != GB_OK) {
        return err;
    }
    memset(bound, 0, sizeof *bound);
    socklen_t size = sizeof *bound;
    (void)getsockname(*fd, (struct sockaddr *)bound, &size);
    return GB_OK;
}

/* How long a node may take to greet whoever wants its socket. */
#define KNOCK_TIMEOUT_MS 1000

/* Greet as a client does, and wait for any answer: the kernel accepts for a stopped process too. */
static int unix_greet(int fd)
{
    gb_out out;
    gb_out_init(&out, NULL);
    const gb_hello hello = {
        .protocol_min = GB_PROTOCOL_MIN, .protocol_max = GB_PROTOCOL_MAX, .role = GB_ROLE_CLIENT};
    int code = ENOMEM;
    if (gb_hello_encode(&out, GB_FRAME_HELLO, 0, &hello) == GB_OK) {
        bool is_sent = gb_os_send(fd, out.base, out.len) == (ssize_t)out.len;
        struct pollfd answer = {.fd = fd, .events = POLLIN};
        code = is_sent && poll(&answer, 1, KNOCK_TIMEOUT_MS) == 1 ? 0 : ECONNREFUSED;
    }
    gb_out_deinit(&out);
    return code;
}

/* Does anybody answer? 0: yes; else the errno of trying, ECONNREFUSED where nobody does. */
static int unix_knock(const struct sockaddr_un *address)
{
    int fd = gb_fd_socket(AF_UNIX, SOCK_STREAM);
    if (fd < 0) {
        return errno;
    }
    int code = connect(fd, (const struct sockaddr *)address, sizeof *address) == 0 ? 0 : errno;
    code = code == 0 ? unix_greet(fd) : code;
    (void)gb_fd_close(fd);
    /* A full backlog is an answer too. */
    return code == EAGAIN ? 0 : code;
}

/* Make way at `path`, if only a stale socket lies there. */
static gb_err unix_replace_stale(const struct sockaddr_un *address, gb_err_info *info)
{
    const char *path = address->sun_path;
    struct stat at;
    if (lstat(path, &at) != 0) {
        return errno == ENOENT ? GB_OK
                               : gb_err_info_set(info, gb_err_from_errno(errno), -errno,
                                                 "listen on %s: %s", path, uv_strerror(-errno));
    }
    if (!S_ISSOCK(at.st_mode)) {
        return gb_err_info_set(info, GB_EADDRINUSE, 0,
                               "listen on %s: the path exists and is not a socket", path);
    }
    int code = unix_knock(address);
    if (code == 0) {
        return gb_err_info_set(info, GB_EBUSY, 0,
                               "listen on %s: another running node uses this socket", path);
    }
    if (code != ECONNREFUSED && code != ENOENT) {
        return gb_err_info_set(info, gb_err_from_errno(code), -code, "listen on %s: %s", path,
                               uv_strerror(-code));
    }
    if (unlink(path) != 0 && errno != ENOENT) {
        return gb_err_info_set(info, gb_err_from_errno(errno), -errno,
                               "listen on %s: cannot remove the stale socket: %s", path,
                               uv_strerror(-errno));
    }
    return GB_OK;
}

gb_err gb_listen_unix(const char *path, int *out, uint64_t *device, uint64_t *inode,
                      gb_err_info *info)
{
    struct sockaddr_un address;
    memset(&address, 0, sizeof address);
    address.sun_family = AF_UNIX;
    if (strlen(path) >= sizeof address.sun_path) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "listen on %.100s…: the socket path is longer than %zu bytes", path,
                               sizeof address.sun_path - 1);
    }
    memcpy(address.sun_path, path, strlen(path));
    gb_err err = unix_replace_stale(&address, info);
    if (err != GB_OK) {
        return err;
    }
    int fd = gb_fd_socket(AF_UNIX, SOCK_STREAM);
    int code = fd < 0 ? errno : 0;
    if (code == 0) {
        /* Nobody can connect before listen, so the mode stands in time, whatever the umask. */
        if (bind(fd, (const struct sockaddr *)&address, sizeof address) != 0) {
            code = errno;
        } else if (chmod(path, S_IRUSR | S_IWUSR) != 0 || listen(fd, UNIX_LISTEN_BACKLOG) != 0) {
            code = errno;
            (void)unlink(path);
        }
    }
    struct stat at;
    if (code == 0 && lstat(path, &at) != 0) {
        code = errno;
    }
    if (code != 0) {
        if (fd >= 0) {
            (void)gb_fd_close(fd);
        }
        return gb_err_info_set(info, gb_err_from_errno(code), -code, "listen on %s: %s", path,
                               uv_strerror(-code));
    }
    *device = (uint64_t)at.st_dev;
    *inode = (uint64_t)at.st_ino;
    *out = fd;
    return GB_OK;
}

void gb_unlink_unix(const char *path, uint64_t device, uint64_t inode)
{
    struct stat at;
    if (lstat(path, &at) == 0 && (uint64_t)at.st_dev == device && (uint64_t)at.st_ino == inode) {
        (void)unlink(path);
    }
}
