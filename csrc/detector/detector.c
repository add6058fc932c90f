/* SPDX-License-Identifier: Apache-2.0 */
/* detector.c: the built-in detector's options, its events and the steps of a tick. */
#include "detector/state.h"

#include "platform/alloc.h"
#include "platform/err_info.h"
#include "platform/options.h"

#include <inttypes.h>

#define FLAGS_KNOWN (GB_DETECTOR_NO_FAST_CRASH | GB_DETECTOR_NO_PAUSE | GB_DETECTOR_NO_HELPERS)
#define HOUR_US (3600 * GB_FD_S)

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
    d->ticks.period_us = 0; /* gb_engine_configure resets it, so the next tick asks again */
    if (d->heartbeat_us != before) {
        GB_LIST_EACH(at, &d->members)
        {
            gb_fd_forget_heartbeat_intervals(d, GB_FD_MEMBER(at));
        }
    }
}

/* ---- Events ---------------------------------------------------------------------------------- */

static void collect_evidence(gb_detector *d)
{
    GB_LIST_EACH_SAFE(at, following, &d->members)
    {
        gb_fd_member *m = GB_FD_MEMBER(at);
        if (!gb_fd_is_known(m) && m->reports == NULL && m->reports_made == 0) {
            gb_fd_remove(d, m);
            continue;
        }
        if (m->round.cause != GB_FD_NO_ROUND) {
            gb_fd_end_overdue_round(d, m);
        }
        /* Reports cease to count when their authors die or leave. */
        if (m->state == GB_FD_SUSPECT) {
            gb_fd_review(d, m);
        }
    }
}

/* A death changes the component. All members of a tick are reviewed with the same one, or members
 * that failed together would die one in each tick. */
static void review_together(gb_detector *d)
{
    GB_LIST_EACH(at, &d->members)
    {
        gb_fd_member *m = GB_FD_MEMBER(at);
        if (!gb_fd_is_watched(d, m)) {
            continue;
        }
        if (m->answered_at != 0) {
            gb_fd_expire_answer(d, m);
        }
        if (gb_fd_is_linked(m) && gb_fd_is_live(m)) {
            gb_fd_watch_link(d, m);
        }
        if (m->state != GB_FD_ALIVE) {
            gb_fd_review_with_observers(d, m);
        }
        gb_fd_probe_if_needed(d, m);
        /* Reports count again when their authors return. */
        if (m->state == GB_FD_ALIVE && m->reports != NULL) {
            gb_fd_review(d, m);
        }
    }
}

static void tick_detector(gb_detector *d)
{
    gb_fd_note_lateness(d);
    if (d->self != NULL) {
        collect_evidence(d);
        gb_fd_find_component(d);
        review_together(d);
        gb_fd_expire_detours(d);
    }
    gb_fd_adapt_ticks(d);
}

/* The cluster map says that others have forgotten this member. See is_sole_observer. */
static void note_forgotten_elsewhere(gb_detector *d, gb_fd_member *m, uint64_t incarnation)
{
    if (gb_fd_is_live(m) && !gb_fd_is_linked(m) && m->incarnation <= incarnation) {
        m->is_forgotten_elsewhere = true;
        d->is_component_stale = true;
        gb_fd_confirm_at_once(d, m);
    }
}

/* Bytes on a healthy link only postpone what a tick would do. */
static bool is_routine(const gb_fd_member *m, const gb_event *event)
{
    bool has_bytes = event->kind == GB_EVENT_HEARTBEAT || event->kind == GB_EVENT_ACTIVITY;
    return has_bytes && m->state == GB_FD_ALIVE && gb_fd_is_linked(m);
}

/* An event about one generation of another member. */
static void on_fact(gb_detector *d, const gb_event *event)
{
    gb_fd_member *m = gb_fd_find(d, event->name);
    if (m == NULL || !gb_fd_is_known(m) || m == d->self || m->generation != event->generation) {
        return;
    }
    if (!is_routine(m, event)) {
        gb_fd_wake(d);
    }
    if (event->kind == GB_EVENT_LINK_CLOSED) {
        gb_fd_note_link_closed(d, m, event->cause);
    } else if (event->kind == GB_EVENT_HEARTBEAT) {
        gb_fd_note_heartbeat(d, m, event);
    } else if (event->kind == GB_EVENT_PROBE_RESULT) {
        gb_fd_note_probe_result(d, m, event);
    } else if (event->kind == GB_EVENT_ACTIVITY) {
        gb_fd_note_traffic(d, m);
    } else if (event->kind == GB_EVENT_LINK_OPENED) {
        gb_fd_note_bytes(d, m);
    } else {
        note_forgotten_elsewhere(d, m, event->incarnation);
    }
}

void gb_detector_handle(gb_detector *d, const gb_event *event)
{
    gb_fd_discount_own_pause(d, event->time_us);
    switch (event->kind) {
    case GB_EVENT_MEMBER:
        gb_fd_update_member(d, event);
        gb_fd_wake(d);
        break;
    case GB_EVENT_GENERATION:
        gb_fd_republish_own_reports(d);
        break;
    case GB_EVENT_LAGGED:
        if ((event->flags & GB_LAGGED_USER_EVENTS) == 0) {
            d->needs_members = true;
        }
        break;
    case GB_EVENT_ACCUSATION:
        gb_fd_note_report(d, event);
        gb_fd_wake(d);
        break;
    case GB_EVENT_RETRACTION:
        gb_fd_note_retraction(d, event);
        gb_fd_wake(d);
        break;
    case GB_EVENT_CONFIG:
        gb_fd_wake(d); /* the timeouts may be shorter now */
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
        tick_detector(d);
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
