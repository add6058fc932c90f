/* SPDX-License-Identifier: Apache-2.0 */
/* rules.c: when a member is probed, reported, suspected and declared dead. */
#include "detector/state.h"

/* Dials of one check. A single dial fails too often under packet loss. */
#define DIALS 3
/* Checks at a time, so that their dials fit the engine's slots. Silent links may use twice that. */
#define CHECKS_MAX 32
#define BACKOFF_MIN_US GB_FD_S
#define BACKOFF_MAX_US (10 * GB_FD_S)
#define VERIFY_BACKOFF_MAX_US (300 * GB_FD_S)
/* An answered probe keeps a member in the component for this long. */
#define REACHED_US (10 * GB_FD_S)
#define PATIENCE_MAX 5
/* An overloaded engine postpones a new link by up to 4 s, and its handshake is slow. */
#define LINKING_ON_RINGS_US (6 * GB_FD_S)
/* A process that pauses all the time must still come to a result. */
#define REPEATS_MAX 3

static bool is_heard(const gb_fd_member *m)
{
    return m->is_linked && !m->is_silent;
}

/* ---- Status and own reports ------------------------------------------------------------------ */

void gb_fd_declare(gb_detector *d, gb_fd_member *m, uint8_t status)
{
    if (m->status == status) {
        return;
    }
    bool was_live = gb_fd_is_live(m);
    d->counts.suspicions += status == GB_STATUS_SUSPECT ? 1 : 0;
    d->counts.deaths += status == GB_STATUS_DEAD ? 1 : 0;
    if (status < m->status && m->status != GB_STATUS_LEFT) {
        d->unsettled_until = d->now + d->options.suspicion_max_us;
    }
    m->status = status;
    m->suspect_at = d->now;
    m->majority_at = 0;
    m->may_be_back = false;
    m->backoff_us = 0;
    d->is_component_stale = true;
    if (was_live != gb_fd_is_live(m)) {
        gb_fd_rings_follow(d, m);
        gb_fd_cancel_check(d, m);
    }
    gb_fd_owe(d, m, GB_FD_OWES_STATUS);
}

static void accuse(gb_detector *d, gb_fd_member *m, uint8_t reason)
{
    if (m->own_reason == 0 || (reason == GB_ACCUSE_CRASHED && m->own_reason != reason)) {
        m->own_reason = reason;
        d->is_component_stale = true;
        gb_fd_owe(d, m, GB_FD_OWES_ACCUSE);
        gb_fd_review(d, m);
    }
}

void gb_fd_retract(gb_detector *d, gb_fd_member *m)
{
    if (m->own_reason != 0) {
        m->own_reason = 0;
        d->is_component_stale = true;
        gb_fd_owe(d, m, GB_FD_OWES_RETRACT);
    }
}

/* How many of `group` report `m` for `reason`; 0 stands for any reason. */
static uint32_t votes(const gb_detector *d, const gb_fd_member *m, const gb_fd_group *group,
                      uint8_t reason)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < group->count; i++) {
        uint8_t given = gb_fd_reason(d, m, group->members[i]);
        count += given != 0 && (reason == 0 || given == reason) ? 1 : 0;
    }
    return count;
}

static bool trusts_crashes(const gb_detector *d)
{
    return (d->options.flags & GB_DETECTOR_NO_FAST_CRASH) == 0;
}

void gb_fd_review(gb_detector *d, gb_fd_member *m)
{
    if (!gb_fd_is_live(m)) {
        return;
    }
    bool is_reported = gb_fd_is_reported(m);
    gb_fd_declare(d, m, is_reported ? GB_STATUS_SUSPECT : GB_STATUS_ALIVE);
    if (is_reported && trusts_crashes(d) && !is_heard(m)) {
        gb_fd_group all = gb_fd_neighbours(d, m);
        if (votes(d, m, &all, GB_ACCUSE_CRASHED) * 2 > all.count) {
            gb_fd_declare(d, m, GB_STATUS_DEAD);
        }
    }
}

/* ---- Checks ---------------------------------------------------------------------------------- */

static uint64_t timeout_of(const gb_detector *d, const gb_fd_member *m, gb_fd_check check)
{
    /* Later checks leave time for a retransmission. A neighbour without a link cannot be pinged, so
     * it gets that time for its handshake. */
    bool is_unwatched =
        check == GB_FD_CHECK_OPINION && m->status == GB_STATUS_ALIVE && m->is_in_component;
    uint64_t least = d->probe_us * (check >= GB_FD_CHECK_AGAIN || is_unwatched ? 4 : 1);
    return larger(least, 2 * smaller(m->answer_us, GB_FD_S));
}

uint64_t gb_fd_dial_timeout(const gb_detector *d, const gb_fd_member *m)
{
    return timeout_of(d, m, m->check);
}

static void dial(gb_detector *d, gb_fd_member *m, uint8_t count)
{
    m->dials_out += count > m->dials_owed ? (uint32_t)(count - m->dials_owed) : 0;
    m->dials_owed = (uint8_t)larger(m->dials_owed, count);
    gb_fd_owe(d, m, GB_FD_OWES_DIALS);
}

void gb_fd_cancel_check(gb_detector *d, gb_fd_member *m)
{
    d->check_count -= m->check != GB_FD_CHECK_NONE ? 1 : 0;
    m->check = GB_FD_CHECK_NONE;
}

/* Replaces a running check. Without a free place it does nothing, and a later tick tries again. */
static void start_check(gb_detector *d, gb_fd_member *m, gb_fd_check check)
{
    gb_fd_cancel_check(d, m);
    if (d->check_count >= (check <= GB_FD_CHECK_LINK_LOST ? 2 * CHECKS_MAX : CHECKS_MAX)) {
        return;
    }
    d->check_count++;
    d->counts.checks++;
    m->check = check;
    m->repeats = 0;
    m->was_disturbed = false;
    m->helpers_out = 0;
    /* A helper's answer may take one more probe timeout. */
    m->check_ends_at = d->now + timeout_of(d, m, check) + d->probe_us;
    dial(d, m, DIALS);
    gb_fd_owe(d, m, GB_FD_OWES_HELPERS);
}

static void end_check(gb_detector *d, gb_fd_member *m)
{
    gb_fd_cancel_check(d, m);
    m->backoff_us = smaller(larger(2 * m->backoff_us, BACKOFF_MIN_US), BACKOFF_MAX_US);
    m->check_after = d->now + m->backoff_us;
}

/* An overloaded node leaves the first report on a member to other observers. */
static bool is_too_busy_to_blame(const gb_detector *d, const gb_fd_member *m)
{
    uint64_t excused = gb_fd_excused_silence(d);
    /* A seed has links to many members that it does not observe. */
    bool is_observer = m->is_watched || m->is_ours;
    return m->status == GB_STATUS_ALIVE && excused > 0 &&
           (!is_observer || d->host_time - m->awaited_since < excused);
}

static void fail_check(gb_detector *d, gb_fd_member *m)
{
    gb_fd_check check = m->check;
    if (m->was_disturbed && m->repeats < REPEATS_MAX) {
        uint8_t repeats = m->repeats;
        start_check(d, m, check);
        m->repeats = (uint8_t)(repeats + 1);
        return;
    }
    end_check(d, m);
    if (is_too_busy_to_blame(d, m)) {
        m->check_after = m->is_linked ? m->check_after : d->now;
    } else if (check == GB_FD_CHECK_FINAL) {
        m->final_failed_at = d->now;
    } else if (check == GB_FD_CHECK_SILENT) {
        accuse(d, m, GB_ACCUSE_SILENT);
    } else if (check == GB_FD_CHECK_LINK_LOST) {
        accuse(d, m, GB_ACCUSE_LINK_LOST);
        if (m->has_hung_up) {
            m->check_after = d->now; /* a dying process closes its links before its listener */
        }
    } else if (check == GB_FD_CHECK_OPINION) {
        accuse(d, m, GB_ACCUSE_UNREACHABLE);
    }
}

static void grow_patience(gb_fd_member *m)
{
    m->patience = (uint8_t)smaller(m->patience + 1u, PATIENCE_MAX);
}

void gb_fd_on_life(gb_detector *d, gb_fd_member *m)
{
    m->heard_at = m->silent_from = d->now;
    m->awaited_since = d->host_time;
    m->has_hung_up = false;
    m->is_silent = false;
    m->is_assumed = false;
    m->majority_at = 0;
    m->may_be_back = m->status == GB_STATUS_DEAD;
    d->is_component_stale = d->is_component_stale || m->is_buried;
    m->is_buried = false;
    gb_fd_cancel_check(d, m);
    gb_fd_retract(d, m);
    gb_fd_review(d, m);
}

void gb_fd_on_refutation(gb_detector *d, gb_fd_member *m, uint64_t incarnation)
{
    if (m->own_reason != 0) {
        grow_patience(m);
    }
    m->incarnation = incarnation;
    d->counts.revivals += m->status == GB_STATUS_DEAD ? 1 : 0;
    gb_fd_declare(d, m, GB_STATUS_ALIVE);
    gb_fd_on_life(d, m);
    /* If it answers others but not this node, reports and refutations must not race each other. */
    m->check_after = d->now + BACKOFF_MIN_US;
    d->is_component_stale = true;
}

void gb_fd_on_link_lost(gb_detector *d, gb_fd_member *m, bool has_hung_up)
{
    if (!gb_fd_is_live(m)) {
        return;
    }
    m->has_hung_up = has_hung_up;
    if (has_hung_up || (m->check == GB_FD_CHECK_NONE && m->own_reason == 0)) {
        start_check(d, m, GB_FD_CHECK_LINK_LOST);
    }
    gb_fd_review(d, m);
}

/* Whether a refused dial is reported as a crash. An observer that replaces a dead one never had a
 * link to lose, so it confirms another observer's crash report. Otherwise a member that dies with
 * half of its observers could never have a majority of crash reports. */
static bool refusal_shows_crash(gb_detector *d, const gb_fd_member *m)
{
    if (!trusts_crashes(d) || !gb_fd_is_live(m) || m->own_reason == GB_ACCUSE_CRASHED) {
        return false;
    }
    if (m->has_hung_up && m->is_diallable) {
        return true;
    }
    gb_fd_group all = gb_fd_neighbours(d, m);
    return !m->is_linked && m->is_watched && votes(d, m, &all, GB_ACCUSE_CRASHED) > 0;
}

void gb_fd_on_probe_result(gb_detector *d, gb_fd_member *m, const gb_event *event)
{
    bool is_own = event->accuser.len == 0;
    uint32_t *out = is_own ? &m->dials_out : &m->helpers_out;
    *out -= *out > 0 ? 1 : 0;
    bool is_refused =
        event->outcome == GB_PROBE_REFUSED || event->outcome == GB_PROBE_OTHER_IDENTITY;
    if (event->outcome == GB_PROBE_ANSWERED) {
        d->counts.probes_answered++;
        if (is_own) {
            m->is_diallable = true;
            m->answer_us = event->duration_us;
        } else if (m->check != GB_FD_CHECK_NONE) {
            grow_patience(m);
        }
        d->is_component_stale = d->is_component_stale || !m->is_in_component;
        m->reached_at = d->now;
        if (m->check != GB_FD_CHECK_NONE) {
            end_check(d, m);
        }
        gb_fd_on_life(d, m);
    } else if (is_own && event->outcome == GB_PROBE_NEWER_GENERATION &&
               event->newer_generation > m->generation) {
        /* Not on a helper's answer: one faulty helper could then end any member. */
        end_check(d, m);
        gb_fd_declare(d, m, GB_STATUS_DEAD);
    } else if (is_own && is_refused && refusal_shows_crash(d, m)) {
        end_check(d, m);
        accuse(d, m, GB_ACCUSE_CRASHED);
    } else if (m->check != GB_FD_CHECK_NONE && m->dials_out == 0 && m->helpers_out == 0) {
        fail_check(d, m);
    }
}

/* ---- Each tick ------------------------------------------------------------------------------- */

/* Lifeguard's timeout: the maximum for one report, falling logarithmically to the minimum for four
 * reports or for all observers. A single observer waits for the maximum. */
static uint64_t suspicion_time(const gb_detector *d, uint32_t reports, uint32_t observers)
{
    static const uint64_t logarithms[] = {0, 0, 693, 1099, 1386};
    uint64_t most = d->options.suspicion_max_us;
    uint64_t expected = smaller(observers, 4);
    if (expected < 2) {
        return most;
    }
    uint64_t span = most - d->options.suspicion_min_us;
    return most - span * logarithms[smaller(reports, expected)] / logarithms[expected];
}

/* How long a majority must stand. Under packet loss a refutation takes seconds to arrive. */
static uint64_t refutation_time(const gb_detector *d)
{
    return larger(d->options.suspicion_min_us * 3 / 4,
                  8 * smaller(d->slow_trip_us, d->options.suspicion_max_us / 8));
}

/* Most nodes rely on the observers' final probes, or a whole cluster would dial each silent member.
 * They do not if the reports may be old: those from a healed partition arrive all at once, come
 * from suspects, or come while other members return. */
static bool needs_final_probe(const gb_detector *d, const gb_fd_member *m,
                              const gb_fd_group *observers)
{
    uint32_t sudden = 0;
    uint32_t trusted = 0;
    for (uint32_t i = 0; i < observers->count; i++) {
        const gb_fd_member *by = observers->members[i];
        sudden += gb_fd_was_reported(m, by, m->suspect_at + d->probe_us / 15) ? 1 : 0;
        trusted += by->status == GB_STATUS_ALIVE && gb_fd_reason(d, m, by) != 0 ? 1 : 0;
    }
    return m->is_ours || m->is_linked || m->heard_at >= m->suspect_at ||
           d->now < d->unsettled_until || sudden * 2 > observers->count ||
           trusted * 2 <= observers->count;
}

/* An observer that does not report the member probably reaches it. The refutation may have only
 * that path, and takes long if heartbeats are late or other suspicions prove false. */
static bool is_disputed(const gb_detector *d, const gb_fd_member *m, const gb_fd_group *observers)
{
    bool is_network_unreliable = d->now < d->lenient_until || d->now < d->unsettled_until;
    if (!is_network_unreliable || votes(d, m, observers, 0) == observers->count) {
        return false;
    }
    return !trusts_crashes(d) || votes(d, m, observers, GB_ACCUSE_CRASHED) == 0;
}

/* The majority rule. A final probe counts only if it ends after the timeout. */
static void judge_suspect(gb_detector *d, gb_fd_member *m)
{
    gb_fd_group observers = gb_fd_observers(d, m);
    uint32_t reports = votes(d, m, &observers, 0);
    if (reports * 2 <= observers.count) {
        m->majority_at = 0;
        return;
    }
    m->majority_at = m->majority_at != 0 ? m->majority_at : d->now;
    uint32_t counted = is_disputed(d, m, &observers) ? 1 : reports;
    gb_time_us due = larger(m->suspect_at + suspicion_time(d, counted, observers.count),
                            m->majority_at + refutation_time(d));
    if ((is_heard(m) && !m->is_assumed) || m->check == GB_FD_CHECK_FINAL) {
        return;
    }
    bool needs_probe = needs_final_probe(d, m, &observers);
    if ((needs_probe ? m->final_failed_at : d->now) >= due) {
        gb_fd_declare(d, m, GB_STATUS_DEAD);
        return;
    }
    /* The probe starts early, so that it ends with the timeout. One that fails sooner is repeated
     * when the timeout has ended. */
    uint64_t lead = m->final_failed_at >= m->majority_at ? 0 : timeout_of(d, m, GB_FD_CHECK_FINAL);
    if (needs_probe && d->now + lead >= due &&
        (m->check == GB_FD_CHECK_NONE || m->check == GB_FD_CHECK_AGAIN)) {
        start_check(d, m, GB_FD_CHECK_FINAL);
    }
}

/* While a majority reports a dead member, only its refutation brings it back. */
static void judge_dead(gb_detector *d, gb_fd_member *m)
{
    m->may_be_back = false;
    gb_fd_group observers = gb_fd_observers(d, m);
    if (votes(d, m, &observers, 0) * 2 <= observers.count) {
        d->counts.revivals++;
        gb_fd_declare(d, m, gb_fd_is_reported(m) ? GB_STATUS_SUSPECT : GB_STATUS_ALIVE);
    }
}

static void watch_link(gb_detector *d, gb_fd_member *m)
{
    m->is_silent = gb_phi_is_over(&m->phi, d->phi_limit, d->now - m->silent_from,
                                  d->options.acceptable_pause_us, d->options.deviation_min_us);
    m->was_late = m->was_late || m->is_silent;
    /* A refusal proves a crash only at an address that has answered before. */
    if (!m->is_diallable && m->is_watched && d->now >= m->verify_at && m->dials_out == 0 &&
        d->now >= d->overloaded_until) {
        m->verify_backoff_us = smaller(4 * m->verify_backoff_us, VERIFY_BACKOFF_MAX_US);
        m->verify_at = d->now + m->verify_backoff_us;
        dial(d, m, 1);
    }
}

/* A new neighbour had no reason to speak to this node before, and its link is still being made. A
 * member that never answered a dial may need time to find out that it must dial this node. */
static bool is_overdue(const gb_detector *d, const gb_fd_member *m)
{
    uint64_t allowed = d->heartbeat_us + d->options.acceptable_pause_us;
    uint64_t grace = allowed + (d->live.count > GB_FD_MESH_MAX ? LINKING_ON_RINGS_US : 0);
    return d->now - m->watched_since > grace &&
           d->now - m->heard_at > (allowed << m->patience) * (m->is_diallable ? 1 : 4);
}

static gb_fd_check check_needed(const gb_detector *d, const gb_fd_member *m)
{
    bool is_live = gb_fd_is_live(m);
    bool is_rested = d->now >= m->check_after;
    if (m->own_reason != 0) {
        return is_live && is_rested ? GB_FD_CHECK_AGAIN : GB_FD_CHECK_NONE;
    }
    if (is_live && m->is_linked && m->is_silent) {
        return GB_FD_CHECK_SILENT;
    }
    bool is_needed;
    if (m->is_linked) {
        /* If it cannot be dialled, a failed dial says nothing, and its link decides. */
        is_needed = m->status == GB_STATUS_SUSPECT && m->is_ours && m->is_diallable && is_rested &&
                    (m->is_assumed || d->now - m->heard_at > d->probe_us);
    } else {
        /* This includes the dead, so that their reports outlast the first observers. */
        bool is_doubted = m->status != GB_STATUS_ALIVE || !m->is_in_component || m->is_buried;
        is_needed = (is_doubted && m->is_ours && is_rested) ||
                    (is_live && m->is_watched && is_overdue(d, m));
    }
    return is_needed ? GB_FD_CHECK_OPINION : GB_FD_CHECK_NONE;
}

static void tick_member(gb_detector *d, gb_fd_member *m)
{
    if (m->reached_at != 0 && d->now - m->reached_at > REACHED_US) {
        m->reached_at = 0;
        d->is_component_stale = true;
    }
    if (m->is_linked && gb_fd_is_live(m)) {
        watch_link(d, m);
    }
    if (m->status == GB_STATUS_SUSPECT) {
        judge_suspect(d, m);
    } else if (m->may_be_back) {
        judge_dead(d, m);
    }
    gb_fd_check check = m->check == GB_FD_CHECK_NONE ? check_needed(d, m) : GB_FD_CHECK_NONE;
    /* A busy node still probes a silent link now and then, because an answer repairs that link. */
    if (check != GB_FD_CHECK_NONE &&
        (!is_too_busy_to_blame(d, m) || (m->is_linked && d->now >= m->check_after))) {
        start_check(d, m, check);
    }
}

void gb_fd_on_tick(gb_detector *d)
{
    GB_LIST_EACH_SAFE(at, following, &d->members)
    {
        gb_fd_member *m = GB_FD_MEMBER(at);
        if (!m->is_known && m->reports == NULL && m->reports_made == 0) {
            gb_fd_remove(d, m);
            continue;
        }
        if (m->check != GB_FD_CHECK_NONE && d->now >= m->check_ends_at) {
            m->dials_out = m->dials_owed;
            fail_check(d, m);
        }
        /* Reports begin and cease to count when their authors come and go. */
        if (m->reports != NULL || m->status == GB_STATUS_SUSPECT) {
            gb_fd_review(d, m);
        }
    }
    gb_fd_observers_update(d);
    GB_LIST_EACH(at, &d->members)
    {
        gb_fd_member *m = GB_FD_MEMBER(at);
        if (m->is_known && m != d->self && m->status != GB_STATUS_LEFT) {
            tick_member(d, m);
        }
    }
}
