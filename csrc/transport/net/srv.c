/* SPDX-License-Identifier: Apache-2.0 */
/* srv.c: the query is the system resolver's, the few fields of its answer are read here. */
#include "transport/net/srv.h"

#include "transport/net/address.h"
#include "transport/loop/descriptors.h"

#include <arpa/nameser.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <resolv.h>
#include <stdio.h>
#include <string.h>
#include <uv.h>

/* Far more than GB_DIAL_ADDRESSES_MAX records take. */
#define ANSWER_SIZE 16384
/* Type, class, time to live and length behind a record's name; what an SRV record has before its
 * host. */
#define RECORD_HEADER_SIZE 10
#define SRV_HEADER_SIZE 6

static uint16_t read_u16(const uint8_t *at)
{
    return (uint16_t)(at[0] << 8 | at[1]);
}

static bool is_before(const gb_srv_record *a, const gb_srv_record *b)
{
    return a->priority != b->priority ? a->priority < b->priority : a->weight > b->weight;
}

static void record_insert(gb_srv_record *records, uint32_t *count, const gb_srv_record *record)
{
    uint32_t at = *count;
    while (at > 0 && is_before(record, &records[at - 1])) {
        at--;
    }
    if (at == GB_DIAL_ADDRESSES_MAX) {
        return;
    }
    uint32_t last = *count < GB_DIAL_ADDRESSES_MAX ? *count : GB_DIAL_ADDRESSES_MAX - 1;
    memmove(&records[at + 1], &records[at], (last - at) * sizeof *records);
    records[at] = *record;
    *count = last + 1;
}

uint32_t gb_srv_read(const uint8_t *answer, size_t size, gb_srv_record *out)
{
    uint32_t count = 0;
    const uint8_t *end = answer + size;
    const uint8_t *at = answer + NS_HFIXEDSZ;
    if (size < NS_HFIXEDSZ) {
        return 0;
    }
    uint16_t questions = read_u16(answer + 4);
    uint32_t entries = (uint32_t)questions + read_u16(answer + 6);
    for (uint32_t i = 0; i < entries; i++) {
        int name_size = at < end ? dn_skipname(at, end) : -1;
        size_t header_size = i < questions ? NS_QFIXEDSZ : RECORD_HEADER_SIZE;
        if (name_size < 0 || (size_t)(end - at) < (size_t)name_size + header_size) {
            return count;
        }
        const uint8_t *header = at + name_size;
        at = header + header_size;
        if (i < questions) {
            continue;
        }
        uint16_t data_size = read_u16(header + 8);
        if (end - at < data_size) {
            return count;
        }
        if (read_u16(header) == ns_t_srv && read_u16(header + 2) == ns_c_in &&
            data_size > SRV_HEADER_SIZE) {
            gb_srv_record record = {
                .priority = read_u16(at), .weight = read_u16(at + 2), .port = read_u16(at + 4)};
            int host_size =
                dn_expand(answer, end, at + SRV_HEADER_SIZE, record.host, (int)sizeof record.host);
            /* The root for a host says that the service is decidedly not there. */
            if (host_size > 0 && record.host[0] != '\0' && record.port != 0) {
                record_insert(out, &count, &record);
            }
        }
        at += data_size;
    }
    return count;
}

/* libuv knows how names of other scripts are written in the DNS, where resolvers may not. It wants
 * a loop for that, whose descriptors are too many for names that have no need. */
static int resolve(const char *host, const char *service, const struct addrinfo *hints,
                   struct addrinfo **out)
{
    bool is_ascii = true;
    for (const char *at = host; *at != '\0'; at++) {
        is_ascii = is_ascii && (uint8_t)*at < 0x80;
    }
    if (is_ascii) {
        int status = getaddrinfo(gb_host_query(host), service, hints, out);
        switch (status) {
        case 0:
            return 0;
        case EAI_AGAIN:
            return UV_EAI_AGAIN;
        case EAI_MEMORY:
            return UV_ENOMEM;
        case EAI_SYSTEM: /* as when there are no descriptors left */
            return uv_translate_sys_error(errno);
        default:
            return UV_EAI_NONAME;
        }
    }
    gb_fd_guard_standard();
    uv_loop_t loop;
    int status = uv_loop_init(&loop);
    if (status != 0) {
        return status;
    }
    uv_getaddrinfo_t request;
    status = uv_getaddrinfo(&loop, &request, NULL, host, service, hints);
    if (status == 0) {
        *out = request.addrinfo;
    }
    (void)uv_loop_close(&loop);
    return status;
}

int gb_host_lookup(const char *host, uint16_t port, struct sockaddr_storage *addresses,
                   uint32_t *count)
{
    char service[8];
    (void)snprintf(service, sizeof service, "%u", (unsigned)port);
    struct addrinfo hints;
    memset(&hints, 0, sizeof hints);
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_protocol = IPPROTO_TCP;
    struct addrinfo *found = NULL;
    int status = resolve(host, service, &hints, &found);
    if (status != 0) {
        return status;
    }
    for (const struct addrinfo *at = found; at != NULL && *count < GB_DIAL_ADDRESSES_MAX;
         at = at->ai_next) {
        if (at->ai_addrlen <= sizeof addresses[0]) {
            memcpy(&addresses[*count], at->ai_addr, at->ai_addrlen);
            (*count)++;
        }
    }
    freeaddrinfo(found);
    return 0;
}

int gb_srv_lookup(const char *name, uint16_t port, struct sockaddr_storage *addresses,
                  uint32_t *count)
{
    uint8_t answer[ANSWER_SIZE];
    gb_srv_record records[GB_DIAL_ADDRESSES_MAX];
    struct __res_state state;
    memset(&state, 0, sizeof state);
    *count = 0;
    if (res_ninit(&state) != 0) {
        return UV_EAI_FAIL;
    }
    int size = res_nquery(&state, name, ns_c_in, ns_t_srv, answer, (int)sizeof answer);
    bool is_silent = size < 0 && state.res_h_errno == TRY_AGAIN;
    res_nclose(&state);
    if (is_silent) {
        return UV_EAI_AGAIN;
    }
    size_t answer_size = size < 0 ? 0 : size > (int)sizeof answer ? sizeof answer : (size_t)size;
    uint32_t record_count = gb_srv_read(answer, answer_size, records);
    if (record_count == 0) {
        return gb_host_lookup(name, port, addresses, count);
    }
    int status = UV_EAI_NONAME;
    for (uint32_t i = 0; i < record_count; i++) {
        int one = gb_host_lookup(records[i].host, records[i].port, addresses, count);
        status = one == 0 || status == 0 ? 0 : one;
    }
    return status;
}
