/* SPDX-License-Identifier: Apache-2.0 */
/* host.c: a node through the C library, as a program of another language would have it: what it can
 * write, and what it hears of another's writing. */
#include "goferbroke_bench.h"
#include "rounds.h"

#include "platform/assert.h"
#include "platform/bytes.h"
#include "transport/test_hooks.h"

#include <goferbroke/node.h>

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define CLUSTER "bench"
/* Keys of a probe have a group of their own: the host is told of them alone. */
#define GROUP "bench"
#define PROBE_GROUP "probe"
/* When it was set, and its number. */
#define PROBE_SIZE 16
#define PROBE_PAUSE_NS UINT64_C(1000000)
/* Until the loop has had its turn. */
#define PAUSE_NS 100000

struct gb_bench_host {
    gb_loop *own_loop; /* NULL: it is a guest */
    gb_loop *loop;
    gb_node *node;
    uint64_t written; /* keys that were set so far, again and again */
    uint64_t probes_set;
    uint64_t heard_number; /* of the last probe that came; 0: none did */
    uint64_t heard_stamp;
};

static uint64_t probe_bit(void)
{
    return gb_watch_bit(GB_LANE_USER, gb_slice_from_str(PROBE_GROUP));
}

gb_bench_host *gb_bench_host_open(const char *name, uint16_t seed_port, gb_bench_host *beside)
{
    gb_bench_host *host = calloc(1, sizeof *host);
    const gb_endpoint seed = {"127.0.0.1", seed_port};
    gb_node_options options = {.size = sizeof options,
                               .cluster = CLUSTER,
                               .name = name,
                               .seeds = &seed,
                               .seed_count = seed_port == 0 ? 0 : 1,
                               .no_delta_events = true};
    if (host == NULL) {
        return NULL;
    }
    gb_err err = beside == NULL ? gb_loop_open(NULL, &host->own_loop, NULL) : GB_OK;
    host->loop = beside == NULL ? host->own_loop : beside->loop;
    if (err != GB_OK || gb_node_open(host->loop, &options, &host->node, NULL) != GB_OK) {
        gb_bench_host_close(host);
        return NULL;
    }
    gb_node_watch(host->node, probe_bit());
    return host;
}

void gb_bench_host_close(gb_bench_host *host)
{
    if (host == NULL) {
        return;
    }
    (void)gb_node_close(host->node);
    (void)gb_loop_close(host->own_loop);
    free(host);
}

uint16_t gb_bench_host_port(const gb_bench_host *host)
{
    return gb_node_port(host->node);
}

bool gb_bench_host_join(gb_bench_host *host)
{
    return gb_node_join(host->node) == GB_OK;
}

static void pause_shortly(void)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};
    (void)nanosleep(&pause, NULL);
}

static bool set(gb_bench_host *host, const char *group, gb_slice key, gb_slice value)
{
    gb_err err;
    while ((err = gb_node_set(host->node, GB_LANE_USER, gb_slice_from_str(group), key,
                              GB_VALUE_BYTES, value, 0)) == GB_EFULL) {
        pause_shortly();
    }
    return err == GB_OK;
}

static bool set_probe(gb_bench_host *host)
{
    uint8_t stamp[PROBE_SIZE];
    host->probes_set++;
    gb_store_be64(stamp, bench_clock_ns());
    gb_store_be64(stamp + 8, host->probes_set);
    return set(host, PROBE_GROUP, gb_slice_from_str("at"), gb_slice_make(stamp, sizeof stamp));
}

static gb_slice key_of(uint64_t number, char *key)
{
    static const char digits[] = "0123456789abcdef";
    for (int place = GB_BENCH_KEY_SIZE - 1; place >= 0; place--, number >>= 4) {
        key[place] = digits[number & 15];
    }
    return gb_slice_make(key, GB_BENCH_KEY_SIZE);
}

/* The next of `key_count` keys, with another value than last time. */
static bool write_next(gb_bench_host *host, uint32_t key_count, gb_slice value)
{
    char key[GB_BENCH_KEY_SIZE];
    gb_slice next = key_of(host->written % key_count, key);
    host->written++;
    gb_store_be64((uint8_t *)(uintptr_t)value.base, host->written);
    return set(host, GROUP, next, value);
}

uint32_t gb_bench_offer(gb_node *node, uint32_t key_count, uint64_t number)
{
    uint32_t count = 0;
    uint8_t value[8];
    gb_store_be64(value, number);
    for (uint32_t i = 0; i < key_count; i++) {
        char key[GB_BENCH_KEY_SIZE];
        count += gb_node_set(node, GB_LANE_USER, gb_slice_from_str(GROUP), key_of(i, key),
                             GB_VALUE_BYTES, gb_slice_make(value, sizeof value), 0) == GB_OK;
    }
    return count;
}

bool gb_bench_host_fill(gb_bench_host *host, uint32_t key_count, uint32_t value_size)
{
    GB_ASSERT(key_count > 0 && value_size >= 8);
    uint8_t *value = calloc(1, value_size);
    bool is_done = value != NULL;
    for (uint32_t i = 0; i < key_count && is_done; i++) {
        is_done = write_next(host, key_count, gb_slice_make(value, value_size));
    }
    free(value);
    is_done = is_done && set_probe(host);
    gb_engine_stats stats = {0};
    while (is_done && stats.map_keys < key_count + 2) { /* the probe, and its node record */
        pause_shortly();
        gb_node_read_stats(host->node, &stats);
    }
    return is_done;
}

uint64_t gb_bench_host_write(gb_bench_host *host, uint32_t key_count, uint32_t milliseconds,
                             uint32_t rate)
{
    uint8_t value[16] = {0};
    uint64_t begin = bench_clock_ns();
    uint64_t end = begin + milliseconds * UINT64_C(1000000);
    uint64_t before = host->written;
    uint64_t probe_at = begin;
    for (uint64_t now = begin; now < end; now = bench_clock_ns()) {
        if (rate > 0 && (host->written - before) * UINT64_C(1000000000) / rate > now - begin) {
            pause_shortly();
            continue;
        }
        if (now >= probe_at) {
            probe_at = now + PROBE_PAUSE_NS;
            (void)set_probe(host);
        }
        for (int i = 0; i < 64; i++) {
            if (!write_next(host, key_count, gb_slice_make(value, sizeof value))) {
                return 0;
            }
        }
    }
    return host->written - before;
}

/* ---- Hearing --------------------------------------------------------------------------------- */

/* Releases the event. false: it was no probe. */
static bool take_probe(gb_bench_host *host, const gb_event *event, gb_bench_probe *out)
{
    gb_delta delta = {0};
    if (event->kind == GB_EVENT_DELTA && event->record != NULL) {
        gb_record_view(event->record, &delta);
    }
    bool is_probe = delta.value.len == PROBE_SIZE;
    if (is_probe) {
        uint64_t stamp = gb_load_be64(delta.value.base);
        uint64_t number = gb_load_be64(delta.value.base + 8);
        *out = (gb_bench_probe){.lag_ns = bench_clock_ns() - stamp, .count = 1};
        if (host->heard_number != 0 && number > host->heard_number) {
            out->count = number - host->heard_number;
            out->step_ns = (stamp - host->heard_stamp) / out->count;
        }
        host->heard_number = number;
        host->heard_stamp = stamp;
    }
    gb_event_release(host->node, event);
    return is_probe;
}

bool gb_bench_host_hear(gb_bench_host *const *hosts, uint32_t count, int timeout_ms,
                        gb_bench_probe *out)
{
    GB_ASSERT(count > 0 && count <= GB_BENCH_HOSTS_MAX);
    struct pollfd wanted[GB_BENCH_HOSTS_MAX];
    uint64_t end = bench_clock_ns() + (uint64_t)timeout_ms * 1000000;
    for (;;) {
        for (uint32_t i = 0; i < count; i++) {
            wanted[i] = (struct pollfd){.fd = gb_node_event_fd(hosts[i]->node), .events = POLLIN};
            const gb_event *event;
            while (gb_node_event_next(hosts[i]->node, &event) == GB_OK) {
                if (take_probe(hosts[i], event, out)) {
                    return true;
                }
            }
        }
        uint64_t now = bench_clock_ns();
        if (now >= end || poll(wanted, count, (int)((end - now) / 1000000) + 1) < 0) {
            return false;
        }
    }
}

void gb_bench_host_drop_link(gb_bench_host *host, uint32_t lot)
{
    gb_engine_stats stats;
    gb_node_read_stats(host->node, &stats);
    (void)gb_node_test_drop_link(host->node, stats.links_open == 0 ? 0 : lot % stats.links_open);
}

static bool count_record(void *user, const gb_record *record)
{
    (void)record;
    (*(uint64_t *)user)++;
    return true;
}

uint64_t gb_bench_host_count(gb_bench_host *host, const char *name)
{
    uint64_t count = 0;
    (void)gb_node_list(host->node, gb_slice_from_str(name), GB_LANE_USER, count_record, &count,
                       NULL);
    return count;
}

void gb_bench_host_read(gb_bench_host *host, gb_bench_counters *out)
{
    gb_engine_stats stats;
    gb_node_read_stats(host->node, &stats);
    *out = (gb_bench_counters){.bytes = stats.bytes_received + stats.bytes_sent,
                               .applied_count = stats.deltas_applied,
                               .live_count = stats.members_alive};
}
