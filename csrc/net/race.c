/* SPDX-License-Identifier: Apache-2.0 */
/* race.c: staggered, parallel connects to the addresses of one name. */
#include "net/race.h"

#include "platform/alloc.h"
#include "runtime/loop/descriptors.h"
#include "runtime/loop/fork.h"

#include <errno.h>

/* The longest head start of an address over the next one (RFC 8305, section 5). */
#define RACE_STAGGER_US 100000

typedef struct race_attempt {
    gb_list_node node;
    uv_tcp_t tcp;
    uv_connect_t connect;
    const gb_allocator *allocator;
    gb_race *race; /* NULL once the attempt is closing */
    uint32_t index;
    gb_time_us started_at;
} race_attempt;

struct gb_race {
    gb_conn *conn;
    gb_race_plan plan;
    gb_list attempts; /* the oldest first */
    uint32_t attempt_count;
    uint32_t next;
    gb_time_us next_at;
    uint64_t stagger_us;
};

static race_attempt *oldest_attempt(gb_race *race)
{
    return GB_CONTAINER_OF(gb_list_first(&race->attempts), race_attempt, node);
}

static void on_attempt_closed(uv_handle_t *handle)
{
    race_attempt *attempt = handle->data;
    gb_free(attempt->allocator, attempt);
}

static void attempt_close(gb_race *race, race_attempt *attempt)
{
    gb_list_remove(&attempt->node);
    race->attempt_count--;
    race->conn->set->racing_count--;
    attempt->race = NULL;
    gb_uv_stream_close((uv_handle_t *)&attempt->tcp, on_attempt_closed);
}

static void attempt_fail(gb_race *race, race_attempt *attempt, int status)
{
    attempt_close(race, attempt);
    race->plan.failed(race->conn, status);
    race->next_at = 0;
}

/* libuv cannot move a socket between handles, so the connection gets a duplicate. Returns it, or a
 * libuv error. */
static int attempt_duplicate(const race_attempt *attempt)
{
    uv_os_fd_t fd;
    int status = uv_fileno((const uv_handle_t *)&attempt->tcp, &fd);
    if (status != 0) {
        return status;
    }
    int copy = gb_fd_duplicate(fd);
    return copy >= 0 ? copy : uv_translate_sys_error(errno);
}

static void on_attempt_connected(uv_connect_t *request, int status)
{
    race_attempt *attempt = request->handle->data;
    gb_race *race = attempt->race;
    if (race == NULL) {
        return;
    }
    int result = status != 0 ? status : attempt_duplicate(attempt);
    if (result >= 0) {
        race->plan.ended(race->conn, result, attempt->index, race->next);
        return;
    }
    attempt_fail(race, attempt, result);
    gb_race_step(race);
}

static void attempt_start(gb_race *race, gb_time_us now)
{
    gb_conn_set *set = race->conn->set;
    uint32_t index = race->next++;
    race_attempt *attempt = gb_alloc_zeroed(set->allocator, sizeof *attempt);
    int status =
        attempt == NULL ? UV_ENOMEM : gb_uv_tcp_init(&set->loop->uv, &attempt->tcp, AF_UNSPEC);
    if (status != 0) {
        gb_free(set->allocator, attempt);
        race->plan.failed(race->conn, status);
        return;
    }
    attempt->tcp.data = attempt;
    attempt->allocator = set->allocator;
    attempt->race = race;
    attempt->index = index;
    attempt->started_at = now;
    gb_list_push_back(&race->attempts, &attempt->node);
    race->attempt_count++;
    set->racing_count++;
    race->next_at = now + race->stagger_us;

    gb_fd_guard_standard();
    status = gb_uv_tcp_connect(&attempt->connect, &attempt->tcp,
                               (const struct sockaddr *)&race->plan.addresses[index],
                               on_attempt_connected);
    uv_os_fd_t fd;
    if (status == 0 && uv_fileno((const uv_handle_t *)&attempt->tcp, &fd) == 0 &&
        gb_fd_is_reserved(fd, GB_FD_MEMBER)) {
        status = UV_EMFILE;
    }
    if (status != 0) {
        attempt_fail(race, attempt, status);
    }
}

/* Every race may have one socket, so that other races cannot starve it. */
static bool has_room(const gb_race *race)
{
    return race->attempt_count == 0 ||
           (race->next < race->plan.own_from && race->attempt_count < GB_DIAL_SOCKETS_MAX &&
            race->conn->set->racing_count < GB_RACING_SOCKETS_MAX);
}

/* When the next address may start, if no attempt ends before. */
static gb_time_us next_start(gb_race *race)
{
    if (has_room(race)) {
        return race->next_at;
    }
    gb_time_us yield_at = oldest_attempt(race)->started_at + race->plan.share_min_us;
    return yield_at > race->next_at ? yield_at : race->next_at;
}

void gb_race_step(gb_race *race)
{
    gb_time_us now = gb_now();
    gb_time_us wake_at = race->plan.deadline;
    while (now < race->plan.deadline && race->next < race->plan.count) {
        gb_time_us start_at = next_start(race);
        if (start_at > now) {
            wake_at = start_at < wake_at ? start_at : wake_at;
            break;
        }
        if (has_room(race)) {
            attempt_start(race, now);
        } else {
            attempt_fail(race, oldest_attempt(race), UV_ETIMEDOUT);
        }
    }
    bool is_unfinished = race->attempt_count > 0 || race->next < race->plan.count;
    if (is_unfinished && now < race->plan.deadline) {
        gb_timer_set(&race->conn->timer, wake_at);
        return;
    }
    if (is_unfinished) {
        race->plan.failed(race->conn, UV_ETIMEDOUT);
    }
    race->plan.ended(race->conn, -1, 0, race->next);
}

gb_race *gb_race_open(gb_conn *conn, const gb_race_plan *plan)
{
    gb_race *race = gb_alloc_zeroed(conn->set->allocator, sizeof *race);
    if (race == NULL) {
        return NULL;
    }
    race->conn = conn;
    race->plan = *plan;
    gb_list_init(&race->attempts);
    /* The last address within reach starts early enough to get its share of the time. */
    gb_time_us first_end = gb_now() + plan->share_min_us;
    uint64_t window = plan->deadline > first_end ? plan->deadline - first_end : 0;
    uint64_t stagger = window / (plan->count < GB_RACE_REACH ? plan->count : GB_RACE_REACH);
    race->stagger_us = stagger < RACE_STAGGER_US ? stagger : RACE_STAGGER_US;
    return race;
}

void gb_race_close(gb_race *race)
{
    while (race->attempt_count > 0) {
        attempt_close(race, oldest_attempt(race));
    }
    gb_free(race->conn->set->allocator, race);
}
