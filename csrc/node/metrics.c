/* SPDX-License-Identifier: Apache-2.0 */
/* metrics.c: collects the readings for a scrape, with a bounded wait for the loop and the disk. */
#include "node/metrics.h"

#include <goferbroke/diagnostics.h>

#include "monitor/metrics/families.h"
#include "monitor/metrics/process.h"
#include "node/commands.h"
#include "platform/alloc.h"
#include "runtime/loop/cancel.h"

#include <stdlib.h>
#include <string.h>

#define PATIENCE_NS UINT64_C(1000000000)
#define RESPONSIVE_US 5000000

/* Made by the first scrape. Scrapes that overlap share one command, so a hung loop holds one. */
typedef struct gb_scraper {
    gb_disk_reader *disk; /* NULL: no data directory */
    gb_awaited work;      /* not on a scrape's stack, because the scrape may give up */
    pthread_mutex_t mutex;
    uv_cond_t refreshed;
    /* under `mutex`, which is held only to copy */
    bool is_posted;
    uint64_t refresh_count;
    gb_loop_readings readings;
} gb_scraper;

/* ---- The loop -------------------------------------------------------------------------------- */

void gb_node_note_progress(gb_node *node, gb_time_us now)
{
    atomic_store_explicit(&node->metrics.progress_at, now, memory_order_relaxed);
    atomic_store_explicit(&node->metrics.is_serving, gb_engine_is_serving(node->engine),
                          memory_order_relaxed);
}

static void read_peers(gb_node *node, gb_loop_readings *out)
{
    out->peer_count = 0;
    uint32_t slot_end = gb_map_slot_end(gb_engine_map(node->engine));
    for (uint32_t slot = 0; slot < slot_end && out->peer_count < GB_HEALTH_LINKS_MAX; slot++) {
        gb_member member;
        if (gb_engine_member_in(node->engine, slot, &member) &&
            (member.flags & (GB_MEMBER_IS_LINKED | GB_MEMBER_IS_SELF)) == GB_MEMBER_IS_LINKED) {
            gb_peer_reading *peer = &out->peers[out->peer_count++];
            peer->health = gb_health_of_link(&node->health, member.name);
            peer->name_size = member.name.len;
            memcpy(peer->name, member.name.base, member.name.len);
        }
    }
}

static gb_err run_refresh(gb_node *node, void *argument, gb_time_us now)
{
    gb_scraper *scraper = argument;
    gb_node_note_progress(node, now);
    (void)pthread_mutex_lock(&scraper->mutex);
    scraper->readings.counts = node->metrics.counts;
    scraper->readings.handlers = gb_engine_handler_counts(node->engine);
    scraper->readings.emits.size = sizeof scraper->readings.emits;
    (void)gb_engine_read_emits(node->engine, &scraper->readings.emits);
    scraper->readings.emits.missed += node->calls.unemitted_count;
    scraper->readings.detector = gb_health_of_detector(&node->health);
    scraper->readings.shared.size = sizeof scraper->readings.shared;
    (void)gb_engine_read_shared(node->engine, &scraper->readings.shared);
    for (size_t i = 0; i < DIAL_REASON_COUNT; i++) {
        scraper->readings.dials[i] = gb_bridge_dial_count(node->engine, i);
    }
    scraper->readings.duplicate_bytes = gb_engine_duplicate_bytes(node->engine);
    const gb_bridge_own_sizes sizes = gb_bridge_read_own_sizes(node);
    scraper->readings.own_size_total = sizes.total;
    scraper->readings.own_size = sizes.local;
    scraper->readings.own_size_max = sizes.local_max;
    read_peers(node, &scraper->readings);
    scraper->is_posted = false;
    scraper->refresh_count++;
    uv_cond_broadcast(&scraper->refreshed);
    (void)pthread_mutex_unlock(&scraper->mutex);
    return GB_OK;
}

/* ---- Threads of the host --------------------------------------------------------------------- */

void gb_node_free_scraper(gb_node *node, gb_scraper *scraper)
{
    if (scraper != NULL) {
        gb_disk_reader_close(scraper->disk);
        uv_cond_destroy(&scraper->refreshed);
        (void)pthread_mutex_destroy(&scraper->mutex);
        gb_free(node->allocator, scraper);
    }
}

/* NULL: out of memory. */
static gb_scraper *scraper_of(gb_node *node)
{
    gb_scraper *first = atomic_load(&node->metrics.scraper);
    if (first != NULL) {
        return first;
    }
    gb_scraper *scraper = gb_alloc_zeroed(node->allocator, sizeof *scraper);
    if (scraper == NULL || uv_cond_init(&scraper->refreshed) != 0) {
        gb_free(node->allocator, scraper);
        return NULL;
    }
    (void)pthread_mutex_init(&scraper->mutex, NULL);
    scraper->work = (gb_awaited){.work = run_refresh, .argument = scraper};
    const char *directory = node->metrics.data_directory;
    scraper->disk = directory == NULL ? NULL : gb_disk_reader_open(directory, gb_disk_read_usage);
    if ((directory != NULL && scraper->disk == NULL) ||
        !atomic_compare_exchange_strong(&node->metrics.scraper, &first, scraper)) {
        gb_node_free_scraper(node, scraper);
        return first;
    }
    return scraper;
}

static bool post_refresh(gb_node *node, gb_scraper *scraper)
{
    gb_command *command = gb_command_make(node, GB_COMMAND_RUN, 0);
    if (command == NULL) {
        return false;
    }
    command->as.awaited = &scraper->work;
    return gb_command_post(node, command) == GB_OK;
}

/* If the loop does not answer in time, this gives what it answered last. */
static void read_loop(gb_node *node, gb_scraper *scraper, uint64_t deadline_ns,
                      gb_loop_readings *out)
{
    (void)pthread_mutex_lock(&scraper->mutex);
    uint64_t before = scraper->refresh_count;
    if (!scraper->is_posted) {
        scraper->is_posted = true;
        (void)pthread_mutex_unlock(&scraper->mutex);
        bool is_posted = post_refresh(node, scraper);
        (void)pthread_mutex_lock(&scraper->mutex);
        scraper->is_posted = scraper->is_posted && is_posted;
    }
    for (uint64_t now; scraper->is_posted && scraper->refresh_count == before &&
                       (now = uv_hrtime()) < deadline_ns;) {
        (void)uv_cond_timedwait(&scraper->refreshed, &scraper->mutex, deadline_ns - now);
    }
    *out = scraper->readings;
    (void)pthread_mutex_unlock(&scraper->mutex);
}

static int compare_peers(const void *left, const void *right)
{
    const gb_peer_reading *a = left;
    const gb_peer_reading *b = right;
    int order = memcmp(a->name, b->name, a->name_size < b->name_size ? a->name_size : b->name_size);
    return order != 0 ? order : (int)a->name_size - (int)b->name_size;
}

static bool count_problem(void *user, const gb_problem *problem)
{
    gb_readings_count_problem(user, problem, 1);
    return true;
}

/* The node's own codes always have a series, so that an alert can tell zero from missing. */
static gb_err read_problems(gb_node *node, gb_readings *r)
{
    gb_problem kind;
    for (size_t i = 0; gb_bridge_problem_kind(i, &kind); i++) {
        gb_readings_count_problem(r, &kind, 0);
    }
    gb_err err = gb_node_problems(node, count_problem, r);
    return err == GB_OK && r->problems.err == GB_OK ? GB_OK : GB_ENOMEM;
}

static void read_published(gb_node *node, gb_readings *r)
{
    bool is_closed = atomic_load(&node->is_closed);
    gb_time_us progress_at = atomic_load(&node->metrics.progress_at);
    r->name = gb_node_name(node);
    r->cluster = gb_node_cluster(node);
    r->is_responsive = !is_closed && gb_now() <= progress_at + RESPONSIVE_US;
    r->is_serving = !is_closed && atomic_load(&node->metrics.is_serving);
    gb_node_read_stats(node, &r->stats);
    /* These fail only for a wrong size. */
    r->network.size = sizeof r->network;
    (void)gb_node_read_network(node, &r->network);
    r->security.size = sizeof r->security;
    (void)gb_node_read_security(node, &r->security);
    r->revocations.size = sizeof r->revocations;
    (void)gb_node_read_revocations(node, &r->revocations);
}

static gb_err read_all(gb_node *node, uint64_t patience_ns, gb_readings *r)
{
    gb_scraper *scraper = scraper_of(node);
    if (scraper == NULL) {
        return GB_ENOMEM;
    }
    /* The disk and the loop work at the same time, so one deadline serves both. */
    uint64_t deadline_ns = uv_hrtime() + patience_ns;
    r->has_storage = scraper->disk != NULL;
    uint64_t disk_read = r->has_storage ? gb_disk_reader_begin(scraper->disk) : 0;
    read_loop(node, scraper, deadline_ns, &r->loop);
    if (r->has_storage) {
        r->disk = gb_disk_reader_wait(scraper->disk, disk_read, deadline_ns);
    }
    qsort(r->loop.peers, r->loop.peer_count, sizeof *r->loop.peers, compare_peers);
    read_published(node, r);
    gb_err err = gb_node_list_instances(node, (gb_slice){0}, gb_count_instance, &r->instances);
    return err == GB_OK && r->instances.err == GB_OK ? read_problems(node, r) : GB_ENOMEM;
}

gb_err gb_bridge_metrics(gb_node *node, uint32_t flags, const gb_bridge_host_state *host, char *out,
                         size_t capacity, size_t *size)
{
    GB_DEFER_CANCEL();
    if (gb_node_is_inherited(node)) {
        return GB_ECLOSED;
    }
    if ((flags & ~GB_METRICS_PROCESS) != 0 || size == NULL || (out == NULL && capacity > 0)) {
        return GB_EINVAL;
    }
    gb_readings *r = gb_alloc_zeroed(node->allocator, sizeof *r);
    if (r == NULL) {
        return GB_ENOMEM;
    }
    gb_buf_init(&r->problems, node->allocator, GB_MIB);
    gb_buf_init(&r->instances, node->allocator, GB_MIB);
    gb_err err = read_all(node, host != NULL && host->cannot_wait ? 0 : PATIENCE_NS, r);
    if (err == GB_OK) {
        if (host != NULL) {
            r->is_responsive = r->is_responsive && host->is_responsive;
            r->is_serving = r->is_serving && host->is_serving;
            r->loop.handlers.running = host->handlers_running;
        }
        gb_exposition text = {.capacity = capacity};
        text.out = out;
        gb_expose_readings(&text, r);
        if ((flags & GB_METRICS_PROCESS) != 0) {
            gb_expose_process(&text);
        }
        *size = text.size;
        err = text.size > capacity ? GB_ETOOBIG : GB_OK;
    }
    gb_buf_deinit(&r->problems);
    gb_buf_deinit(&r->instances);
    gb_free(node->allocator, r);
    return err;
}

gb_err gb_node_metrics(gb_node *node, uint32_t flags, char *out, size_t capacity, size_t *size)
{
    return gb_bridge_metrics(node, flags, NULL, out, capacity, size);
}
