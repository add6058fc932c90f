/* SPDX-License-Identifier: Apache-2.0 */
/* goferbroke_bench.h: what the inner loops of the C core cost, and what the machine can do at best.
 *
 * Times are those of the fastest of many short rounds: whatever else the machine does only adds to
 * them. Bytes and allocations are exact, and the same in each run. */
#ifndef GOFERBROKE_BENCH_H
#define GOFERBROKE_BENCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define GB_BENCH_PARTICIPANTS_MAX 16000u
#define GB_BENCH_HOSTS_MAX 64u
#define GB_BENCH_KEY_SIZE 16 /* of the keys that hosts set */

typedef struct gb_bench_codec {
    /* A digest that names each of `participant_count`; frame and checksum included. */
    double digest_encode_ns_per_entry;
    double digest_decode_ns_per_entry;
    /* Two nodes that agreed on `participant_count` participants, of which `changed_count` changed
     * at one of them since: what all digests of the exchange took, and the first for each change.
     */
    uint32_t digest_exchange_bytes;
    double digest_bytes_per_entry;
    /* How the same two find that nothing changed: a heartbeat and its answer. */
    /* The same two where those that changed lie far apart, and versions take two bytes. */
    double digest_bytes_per_entry_scattered;
    uint32_t digest_exchange_bytes_scattered;
    uint32_t digest_quiet_bytes;
    /* Deltas with a key of 32 bytes and a value of 64, as many to a message as fit 64 KiB. */
    double delta_encode_ns_per_kv;
    double delta_decode_ns_per_kv;
    double delta_bytes_per_kv;
    double delta_apply_ns_per_kv; /* keys that the map does not have yet */
    double delta_apply_known_ns_per_kv;
    /* memcpy of such a message, in 10^9 bytes per second. */
    double memcpy_gb_s;
    /* A heartbeat among others in one buffer, checksum included. */
    double frame_parse_ns;
    /* One node sets a known key again and again, the other hears of it: calls of malloc at both for
     * each frame between them. */
    double allocations_per_message;
} gb_bench_codec;

/* participant_count: 1 … GB_BENCH_PARTICIPANTS_MAX; changed_count: 1 … participant_count; both
 * asserted. false: no memory; `out` is undefined then. Takes some two seconds. */
bool gb_bench_codec_run(uint32_t participant_count, uint32_t changed_count, gb_bench_codec *out);

/* A message of 100 bytes and its answer between two sockets of one libuv loop, in microseconds. 0:
 * no loopback. */
double gb_bench_rtt_us(void);

/* 1 GiB between two sockets of two threads with a libuv loop each, in 10^9 bytes per second. 0: no
 * loopback, or no memory. */
double gb_bench_loopback_gb_s(void);

/* Let this process have `count` files open, sockets included. Returns how many it may have: fewer
 * where the system allows no more. */
uint64_t gb_bench_allow_files(uint64_t count);

/* Give the calling thread, and those that it starts from now on, a network of their own with
 * nothing but a loopback interface. false: not allowed here; the thread may be without network then
 * if it was root. */
bool gb_bench_isolate_network(void);

/* Counters of the calling thread's network, which any thread may read; returns owned, to be closed;
 * -1: there are none on this system. */
int gb_bench_interface_open(void);
/* Bytes that went over its loopback interface so far, each packet once. false: unreadable. */
bool gb_bench_interface_sent(int fd, uint64_t *bytes);

/* Writes the path of this program with a NUL. Returns false if the system does not know it. */
bool gb_bench_program_path(char *path, size_t capacity);
/* The resident memory of a process without its code, in KiB. Returns 0 if the process is gone. */
uint64_t gb_bench_private_kb(int32_t process);
/* The most memory that this process ever had resident, in KiB. On Linux it includes the code. */
uint64_t gb_bench_peak_kb(void);

/* ---- Nodes of two processes ------------------------------------------------------------------ */

typedef struct gb_node gb_node; /* goferbroke/node.h */

/* A node, for one thread. */
typedef struct gb_bench_host gb_bench_host;

/* `seed_port` 0: it will begin the cluster. `beside`: on whose loop it runs, which must be closed
 * after it; NULL: on one of its own. `ca`, `certificate` and `key` are paths, with which the node
 * requires TLS; all NULL: plain TCP. Returns owned; NULL: no memory or no network. */
gb_bench_host *gb_bench_host_open(const char *name, uint16_t seed_port, gb_bench_host *beside,
                                  const char *ca, const char *certificate, const char *key);
/* NULL is allowed. */
void gb_bench_host_close(gb_bench_host *host);
uint16_t gb_bench_host_port(const gb_bench_host *host);
bool gb_bench_host_join(gb_bench_host *host);
/* Lent until the host is closed. */
gb_node *gb_bench_host_node(const gb_bench_host *host);

/* Bytes of the value of a probe: a key that says when it was set, and that hosts are told of. */
#define GB_BENCH_PROBE_SIZE 16

/* Set `key_count` > 0 keys to values of `value_size` >= 8 bytes, and a probe behind them. */
bool gb_bench_host_fill(gb_bench_host *host, uint32_t key_count, uint32_t value_size);
/* Change those keys, or others, to values as long as a probe's, one after the other and again and
 * again: so many a second, or for a rate of 0 as fast as the node takes it. `has_probes`: up to 256
 * of them, evenly spread, are probes. Returns the number of changes; 0: refused. */
uint64_t gb_bench_host_write(gb_bench_host *host, uint32_t key_count, uint32_t milliseconds,
                             uint32_t rate, bool has_probes);
/* Set each of `key_count` keys of `node`, lent for the call, to `number`. Returns how many of these
 * changes it took. */
uint32_t gb_bench_offer(gb_node *node, uint32_t key_count, uint64_t number);
typedef struct gb_bench_probe {
    uint64_t lag_ns;  /* since it was set */
    uint64_t count;   /* itself, and changes of its key that were overwritten on the way */
    uint64_t step_ns; /* by which each of those is older than the next, on average */
} gb_bench_probe;
/* Wait until a probe of another node comes to one of `count` hosts. false: none came. */
bool gb_bench_host_hear(gb_bench_host *const *hosts, uint32_t count, int timeout_ms,
                        gb_bench_probe *out);
/* Cut one of its links, as a network would; any `lot` names one. */
void gb_bench_host_drop_link(gb_bench_host *host, uint32_t lot);

/* Keys of `name` that are known here, its probe included. */
uint64_t gb_bench_host_count(gb_bench_host *host, const char *name);
typedef struct gb_bench_counters {
    uint64_t bytes;         /* payload of TCP, both ways */
    uint64_t applied_count; /* changes of others that came here */
    uint32_t live_count;    /* members */
} gb_bench_counters;
void gb_bench_host_read(gb_bench_host *host, gb_bench_counters *out);

/* ---- Round trips between two processes ------------------------------------------------------- */

/* Bytes of a message, and of its answer. */
#define GB_BENCH_REQUEST_SIZE 100

/* These two return a socket on loopback for gb_bench_tcp_close, or -1. The second waits up to 30 s.
 */
int gb_bench_tcp_listen(uint16_t *port);
int gb_bench_tcp_accept(int listener);
void gb_bench_tcp_close(int fd);
/* Connects, and sends each message back until the connection ends. */
void gb_bench_tcp_echo(uint16_t port);
/* Answers each request with its payload, and returns only on an error. */
void gb_bench_host_echo(gb_bench_host *host);
/* These two block for one round trip and return its nanoseconds; 0: it failed. */
uint64_t gb_bench_tcp_round_trip(int fd);
uint64_t gb_bench_host_request(gb_bench_host *host, const char *name);

#endif
