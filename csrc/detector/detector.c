/* SPDX-License-Identifier: Apache-2.0 */
/* detector.c: the built-in detector's options, its events and its actions. */
#include "detector/state.h"

#include "platform/alloc.h"
#include "platform/err_info.h"
#include "platform/options.h"

#include <inttypes.h>

#define FLAGS_KNOWN (GB_DETECTOR_NO_FAST_CRASH | GB_DETECTOR_NO_PAUSE | GB_DETECTOR_NO_HELPERS)
#define HOUR_US (3600 * GB_FD_S)
/* No event for this many tick intervals means that the process was paused. */
#define PAUSE_TICKS 5
/* Timers are up to this late on an idle host too. */
#define USUAL_LATENESS_US (50 * GB_FD_MS)
/* A probe takes several turns of two processes, and a busier process on the same host has much
 * longer turns. */
#define OVERLOAD_FACTOR 40
#define OVERLOAD_MAX_US (30 * GB_FD_S)
/* A late heartbeat counts as a sign of packet loss or overload for this many intervals. */
#define LENIENT_INTERVALS 15
/* A slow round trip is remembered for this many intervals. */
#define SLOW_TRIP_INTERVALS 10
/* A peer that dialled this node is dialled back after this time. */
#define VERIFY_FIRST_US (200 * GB_FD_MS)
/* On rings the engine delays its own dial back, which usually makes this one unnecessary. */
#define VERIFY_FIRST_ON_RINGS_US (4 * GB_FD_S)

/* ---- Options --------------------------------------------------------------------------------- */

static uint64_t or_default(uint64_t value, uint64_t fallback)
{
    return value != 0 ? value : fallback;
}

static gb_err check_options(const gb_detector_options *o, gb_err_info *info)
{
    const struct {
        const char *name;
        uint64_t value, least, most;
    } ranges[] = {
        {"deviation_min_us", o->deviation_min_us, GB_FD_MS, 60 * GB_FD_S},
        {"acceptable_pause_us", o->acceptable_pause_us, 0, 600 * GB_FD_S},
        {"suspicion_min_us", o->suspicion_min_us, 10 * GB_FD_MS, HOUR_US},
        {"suspicion_max_us", o->suspicion_max_us, 10 * GB_FD_MS, HOUR_US},
        {"helper_count", o->helper_count, 0, 8},
    };
    for (size_t i = 0; i < sizeof ranges / sizeof *ranges; i++) {
        if (ranges[i].value < ranges[i].least || ranges[i].value > ranges[i].most) {
            return gb_err_info_set(
                info, GB_EINVAL, 0,
                "open detector: %s is %" PRIu64 "; it must be from %" PRIu64 " to %" PRIu64,
                ranges[i].name, ranges[i].value, ranges[i].least, ranges[i].most);
        }
    }
    if (!(o->phi_threshold >= 1 && o->phi_threshold <= 100)) {
        return gb_err_info_set(info, GB_EINVAL, 0,
                               "open detector: phi_threshold is %g; it must be from 1 to 100",
                               o->phi_threshold);
    }
    if ((o->flags & ~FLAGS_KNOWN) != 0) {
        return gb_err_info_set(info, GB_EINVAL, 0, "open detector: flags has unknown bits 0x%x",
                               (unsigned)(o->flags & ~FLAGS_KNOWN));
    }
    return GB_OK;
}

static gb_err read_options(const gb_detector_options *given, gb_detector_options *o,
                           gb_err_info *info)
{
    if (given != NULL) {
        gb_err err =
            gb_options_copy(o, sizeof *o, given, GB_SIZE_THROUGH(gb_detector_options, flags),
                            "open detector", info);
        if (err != GB_OK) {
            return err;
        }
    }
    o->phi_threshold = o->phi_threshold == 0 ? 8 : o->phi_threshold;
    o->deviation_min_us = or_default(o->deviation_min_us, 50 * GB_FD_MS);
    o->suspicion_min_us = or_default(o->suspicion_min_us, 2 * GB_FD_S);
    o->suspicion_max_us = or_default(o->suspicion_max_us, 10 * GB_FD_S);
    if ((o->flags & GB_DETECTOR_NO_PAUSE) == 0) {
        o->acceptable_pause_us = or_default(o->acceptable_pause_us, GB_FD_S);
    }
    if ((o->flags & GB_DETECTOR_NO_HELPERS) == 0) {
        o->helper_count = (uint32_t)or_default(o->helper_count, 3);
    }
    gb_err err = check_options(o, info);
    if (o->suspicion_max_us < o->suspicion_min_us) {
        o->suspicion_max_us = o->suspicion_min_us;
    }
    return err;
}

gb_err gb_detector_open(const gb_detector_options *options, const gb_engine_settings *settings,
                        const gb_allocator *allocator, gb_detector **out, gb_err_info *info)
{
    gb_err_info_clear(info);
    gb_detector_options full = {.size = sizeof full};
    gb_err err = read_options(options, &full, info);
    if (err != GB_OK) {
        return err;
    }
    allocator = allocator != NULL ? allocator : gb_allocator_default();
    gb_detector *d = gb_alloc_zeroed(allocator, sizeof *d);
    if (d == NULL) {
        return gb_err_info_set(info, GB_ENOMEM, 0, "open detector: out of memory");
    }
    d->allocator = allocator;
    d->options = full;
    d->given = full;
    d->phi_limit = gb_phi_limit(full.phi_threshold);
    d->now = 1;
    gb_fd_table_init(d);
    gb_detector_configure(d, settings);
    *out = d;
    return GB_OK;
}

void gb_detector_close(gb_detector *d)
{
    if (d != NULL) {
        gb_fd_table_deinit(d);
        gb_free(d->allocator, d);
    }
}

static void restart_phi(const gb_detector *d, gb_fd_member *m)
{
    gb_phi_init(&m->phi, d->heartbeat_us);
    m->heartbeat_at = 0;
    m->heard_at = m->silent_from = d->now;
}

static uint64_t setting(uint64_t value, uint64_t fallback)
{
    return value > HOUR_US ? HOUR_US : or_default(value, fallback);
}

void gb_detector_configure(gb_detector *d, const gb_engine_settings *settings)
{
    static const gb_engine_settings defaults = {0};
    settings = settings != NULL ? settings : &defaults;
    uint64_t before = d->heartbeat_us;
    d->heartbeat_us = setting(settings->heartbeat_interval_us, 2 * GB_FD_S);
    d->probe_us = setting(settings->probe_timeout_us, 300 * GB_FD_MS);
    d->tick_us = setting(settings->detector_tick_us, 100 * GB_FD_MS);
    if (d->heartbeat_us != before) {
        GB_LIST_EACH(at, &d->members)
        {
            restart_phi(d, GB_FD_MEMBER(at));
        }
    }
}

/* ---- Events ---------------------------------------------------------------------------------- */

/* One late tick excuses at most one more heartbeat interval of silence for each 100 members. A seed
 * and a joining node handle the whole member list in one turn, so the longest turns grow with it.
 */
static void note_lateness(gb_detector *d)
{
    gb_time_us due = d->ticked_at + d->tick_us + USUAL_LATENESS_US;
    if (d->ticked_at != 0 && d->host_time > due) {
        uint64_t left = gb_fd_excused_silence(d);
        uint64_t scale = larger(d->live.count / 100, 1);
        uint64_t most = smaller(left + scale * d->heartbeat_us, OVERLOAD_MAX_US);
        uint64_t factor = scale * OVERLOAD_FACTOR;
        uint64_t excused = factor * smaller(d->host_time - due, most / factor);
        d->overloaded_until = d->now + larger(left, excused);
    }
    d->ticked_at = d->host_time;
}

/* The pause guard. Nobody could be heard while this process did not run, so that time does not
 * count, and a probe that it interrupted is repeated. */
static void advance_clock(gb_detector *d, gb_time_us time)
{
    uint64_t gap = time > d->host_time ? time - d->host_time : 0;
    d->host_time += gap;
    if (gap > PAUSE_TICKS * d->tick_us && gap > 100 * GB_FD_MS) {
        if (d->host_time != gap) { /* the time before the first event is no pause */
            /* Short pauses come from overload, to which more probes would add. */
            if (gap >= d->heartbeat_us) {
                d->unsettled_until = d->now + d->options.suspicion_max_us;
            }
            d->counts.pauses++;
            d->counts.paused_us += gap - d->tick_us;
        }
        gap = d->tick_us;
        GB_LIST_EACH(at, &d->members)
        {
            GB_FD_MEMBER(at)->heartbeat_at = 0;
            GB_FD_MEMBER(at)->was_disturbed = true;
            GB_FD_MEMBER(at)->final_failed_at = 0;
        }
    }
    d->now += gap;
}

static void begin_generation(gb_detector *d, gb_fd_member *m, const gb_event *event)
{
    gb_fd_cancel_check(d, m);
    gb_fd_retract(d, m);
    if (!m->is_known) {
        m->is_known = true;
        /* If it died before this node joined, the members of that time have decided. */
        m->status = event->status == GB_STATUS_DEAD ? GB_STATUS_DEAD : GB_STATUS_ALIVE;
        d->unknown_count--;
        if (event->status == GB_STATUS_SUSPECT) {
            gb_fd_owe(d, m, GB_FD_OWES_STATUS);
        }
        if (d->self != NULL && gb_fd_reason(d, m, d->self) == 0 && m->reports != NULL) {
            (void)gb_fd_report_drop(d, m, d->self);
            gb_fd_owe(d, m, GB_FD_OWES_RETRACT); /* the engine's report on a reaped member */
        }
    } else {
        gb_fd_declare(d, m, GB_STATUS_ALIVE);
    }
    m->generation = event->generation;
    m->incarnation = event->incarnation;
    m->is_diallable = m->is_linked = m->has_hung_up = m->is_buried = false;
    m->patience = m->dials_owed = 0;
    m->dials_out = 0;
    m->heard_at = m->suspect_at = d->now;
    m->awaited_since = d->host_time;
    m->reached_at = m->check_after = m->majority_at = 0;
    d->is_component_stale = true;
}

static void on_member(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = gb_fd_find(d, event->name);
    if (event->change == GB_CHANGE_FORGOTTEN) {
        /* This node's report stays: to others, a retraction would mean that the member is back. */
        if (m != NULL && m != d->self) {
            gb_fd_cancel_check(d, m);
            m->has_detector = false;
            gb_fd_rings_follow(d, m);
            d->is_component_stale = d->is_component_stale || m->is_known;
            gb_fd_remove(d, m);
        }
        return;
    }
    m = m != NULL ? m : gb_fd_add(d, event->name);
    if (m == NULL) {
        d->needs_members = true;
        return;
    }
    if (m == d->self || (m->is_known && event->generation < m->generation)) {
        return;
    }
    if (!m->is_known || event->generation > m->generation) {
        begin_generation(d, m, event);
    }
    bool has_detector = (event->flags & GB_MEMBER_HAS_DETECTOR) != 0;
    d->is_component_stale = d->is_component_stale || has_detector != m->has_detector;
    m->has_detector = has_detector;
    gb_fd_rings_follow(d, m);
    m->is_diallable = m->is_diallable || (event->flags & GB_MEMBER_IS_DIALLABLE) != 0;
    if ((event->flags & GB_MEMBER_IS_SELF) != 0 && d->self == NULL) {
        d->self = m;
        m->has_detector = true;
        gb_fd_rings_follow(d, m);
        while (m->reports != NULL) {
            (void)gb_fd_report_drop(d, m, m->reports->by);
        }
        return;
    }
    if (event->status == GB_STATUS_LEFT) {
        m->incarnation = event->incarnation > m->incarnation ? event->incarnation : m->incarnation;
        gb_fd_cancel_check(d, m);
        gb_fd_retract(d, m);
        gb_fd_declare(d, m, GB_STATUS_LEFT);
    } else if (event->incarnation > m->incarnation) {
        gb_fd_on_refutation(d, m, event->incarnation);
    }
    gb_fd_review(d, m);
}

/* A new generation of this node starts without reports, so they are published again. */
static void on_own_generation(gb_detector *d)
{
    GB_LIST_EACH(at, &d->members)
    {
        if (GB_FD_MEMBER(at)->own_reason != 0) {
            gb_fd_owe(d, GB_FD_MEMBER(at), GB_FD_OWES_ACCUSE);
        }
    }
}

static void on_accusation(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = gb_fd_find(d, event->name);
    if (m != NULL && m->is_known && d->self != NULL &&
        gb_slice_equal(event->accuser, d->self->name)) {
        if (m->own_reason == 0) {
            gb_fd_owe(d, m, GB_FD_OWES_RETRACT);
        }
        return;
    }
    m = gb_fd_report_put(d, event);
    if (m != NULL) {
        if (m->check_after > d->now + GB_FD_S) {
            m->check_after = d->now + GB_FD_S;
        }
        gb_fd_review(d, m);
    }
}

static void on_retraction(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = gb_fd_find(d, event->name);
    if (m != NULL && gb_fd_report_drop(d, m, gb_fd_find(d, event->accuser))) {
        m->may_be_back = m->status == GB_STATUS_DEAD;
        gb_fd_review(d, m);
    }
}

/* Any bytes prove a link. A newcomer's first link opens before the member is known. */
static void on_bytes(gb_detector *d, gb_fd_member *m)
{
    if (!m->is_linked) {
        m->is_linked = true;
        m->patience = 0;
        m->round_trip_us = 0;
        m->verify_backoff_us = VERIFY_FIRST_US;
        m->verify_at = d->now + (d->by_name.count > GB_FD_MESH_MAX ? VERIFY_FIRST_ON_RINGS_US
                                                                   : VERIFY_FIRST_US);
        d->is_component_stale = d->is_component_stale || !m->is_in_component;
        restart_phi(d, m);
    }
    gb_fd_on_life(d, m);
}

/* Other traffic does not postpone the next heartbeat, so it earns half an interval of silence where
 * a heartbeat earns a whole one. Under packet loss or overload that would cause false suspicions,
 * so it holds only while heartbeats are punctual. */
static void on_activity(gb_detector *d, gb_fd_member *m)
{
    uint64_t silence = m->is_linked && d->now >= d->lenient_until ? d->now - m->silent_from : 0;
    on_bytes(d, m);
    m->silent_from -= silence < d->heartbeat_us / 2 ? silence : d->heartbeat_us / 2;
}

static void on_heartbeat(gb_detector *d, gb_fd_member *m, uint64_t round_trip_us)
{
    on_bytes(d, m);
    uint64_t gap = d->now - m->heartbeat_at;
    if (m->heartbeat_at != 0 && gap > d->heartbeat_us + d->heartbeat_us / 16) {
        d->lenient_until = d->now + LENIENT_INTERVALS * d->heartbeat_us;
    }
    /* Neither a single stall nor the burst after it is the peer's rhythm. Two late heartbeats in a
     * row are: the peer may have a longer interval than this node. */
    if (m->heartbeat_at != 0 && gap * 4 >= d->heartbeat_us &&
        (!m->was_late || m->was_late_before)) {
        /* Outliers would widen the deviation, and delay detection for minutes afterwards. */
        uint64_t least = d->heartbeat_us * 3 / 4;
        uint64_t most = (uint64_t)(m->phi.mean * 1.5);
        gb_phi_record(&m->phi, gap < least ? least : gap > most ? most : gap);
    }
    /* The round trip across a pause of either process says nothing about the network. */
    if (m->heartbeat_at != 0 && !m->was_late &&
        (round_trip_us >= d->slow_trip_us || d->now >= d->slow_trip_until)) {
        d->slow_trip_us = round_trip_us;
        d->slow_trip_until = d->now + SLOW_TRIP_INTERVALS * d->heartbeat_us;
    }
    m->heartbeat_at = d->now;
    m->was_late_before = m->was_late;
    m->was_late = false;
    if (round_trip_us != 0) {
        m->round_trip_us = round_trip_us;
        m->answer_us = 2 * round_trip_us; /* one to connect, and one for the answer */
    }
}

static void on_link_closed(gb_detector *d, gb_fd_member *m, uint8_t cause)
{
    if (cause == GB_CLOSE_REPLACED) {
        return;
    }
    m->is_linked = false;
    d->is_component_stale = true;
    if (cause != GB_CLOSE_BY_US && cause != GB_CLOSE_PROTOCOL && cause != GB_CLOSE_BYE &&
        cause != GB_CLOSE_TLS) {
        /* The end of a relayed link is checked like a timeout, because the relay may have failed.
         */
        gb_fd_on_link_lost(d, m, cause == GB_CLOSE_RESET || cause == GB_CLOSE_ENDED);
    }
}

/* An event about one generation of another member. */
static void on_fact(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = gb_fd_find(d, event->name);
    if (m == NULL || !m->is_known || m == d->self || m->generation != event->generation) {
        return;
    }
    if (event->kind == GB_EVENT_LINK_CLOSED) {
        on_link_closed(d, m, event->cause);
    } else if (event->kind == GB_EVENT_HEARTBEAT) {
        on_heartbeat(d, m, event->duration_us);
        m->is_assumed = (event->flags & GB_HEARTBEAT_IS_ASSUMED) != 0;
    } else if (event->kind == GB_EVENT_PROBE_RESULT) {
        if (m->status != GB_STATUS_LEFT) {
            gb_fd_on_probe_result(d, m, event);
        }
    } else if (event->kind == GB_EVENT_ACTIVITY) {
        on_activity(d, m);
    } else if (event->kind == GB_EVENT_LINK_OPENED) {
        on_bytes(d, m);
    } else if (gb_fd_is_live(m) && !m->is_linked && m->incarnation <= event->incarnation) {
        m->is_buried = true;
        d->is_component_stale = true;
    }
}

void gb_detector_handle(gb_detector *d, const gb_event *event)
{
    advance_clock(d, event->time_us);
    switch (event->kind) {
    case GB_EVENT_MEMBER:
        on_member(d, event);
        break;
    case GB_EVENT_GENERATION:
        on_own_generation(d);
        break;
    case GB_EVENT_LAGGED:
        if ((event->flags & GB_LAGGED_USER_EVENTS) == 0) {
            d->needs_members = true;
        }
        break;
    case GB_EVENT_ACCUSATION:
        on_accusation(d, event);
        break;
    case GB_EVENT_RETRACTION:
        on_retraction(d, event);
        break;
    case GB_EVENT_LINK_OPENED:
    case GB_EVENT_LINK_CLOSED:
    case GB_EVENT_HEARTBEAT:
    case GB_EVENT_ACTIVITY:
    case GB_EVENT_PROBE_RESULT:
    case GB_EVENT_BURIED:
        on_fact(d, event);
        break;
    case GB_EVENT_TICK:
        note_lateness(d);
        if (d->self != NULL) {
            gb_fd_on_tick(d);
        }
        break;
    default:
        break;
    }
}

bool gb_detector_needs_members(gb_detector *d)
{
    bool needs_members = d->needs_members;
    d->needs_members = false;
    return needs_members;
}

/* ---- Actions --------------------------------------------------------------------------------- */

static gb_action action_on(const gb_fd_member *m, uint8_t kind)
{
    return (gb_action){
        .kind = kind, .name = m->name, .generation = m->generation, .incarnation = m->incarnation};
}

/* Takes the first thing that `m` owes. Returns false if that needs no action any more. */
static bool take_owed(gb_detector *d, gb_fd_member *m, gb_action *out)
{
    static const uint8_t kinds[] = {GB_ACT_ALIVE, GB_ACT_SUSPECT, GB_ACT_DEAD, 0};
    unsigned first = m->owes & (0u - m->owes);
    *out = action_on(m, 0);
    if (first == GB_FD_OWES_RETRACT) {
        out->kind = GB_ACT_RETRACT;
        d->counts.retractions++;
    } else if (first == GB_FD_OWES_ACCUSE) {
        out->kind = m->own_reason != 0 ? GB_ACT_ACCUSE : 0;
        out->reason = m->own_reason;
        d->counts.accusations += m->own_reason != 0 ? 1 : 0;
    } else if (first == GB_FD_OWES_STATUS) {
        out->kind = kinds[m->status];
    } else if (first == GB_FD_OWES_DIALS && m->dials_owed > 0) {
        m->dials_owed--;
        d->counts.probes++;
        out->kind = GB_ACT_PROBE;
        out->timeout_us = gb_fd_dial_timeout(d, m);
        return true;
    } else if (first == GB_FD_OWES_HELPERS && m->check != GB_FD_CHECK_NONE) {
        gb_fd_choose_helpers(d, m);
        m->helpers_out = d->helper_count;
    }
    m->owes = (uint8_t)(m->owes & ~first);
    if (m->owes == 0) {
        gb_list_remove(&m->in_owing);
    }
    return out->kind != 0;
}

bool gb_detector_action_next(gb_detector *d, gb_action *out)
{
    while (d->helper_count == 0) {
        gb_list_node *first = gb_list_first(&d->owing);
        if (first == NULL) {
            return false;
        }
        if (take_owed(d, GB_CONTAINER_OF(first, gb_fd_member, in_owing), out)) {
            return true;
        }
    }
    d->counts.probes_through_others++;
    *out = action_on(d->helped, GB_ACT_PROBE_THROUGH);
    out->helper = d->helpers[--d->helper_count]->name;
    return true;
}
