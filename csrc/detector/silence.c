/* SPDX-License-Identifier: Apache-2.0 */
/* silence.c: notices signs of life, and their absence: a silent link, a lost link, or a neighbour
 * that has no link. */
#include "detector/state.h"

#include "platform/assert.h"

/* A late heartbeat is remembered for this many intervals, because loss delays only some of them. */
#define LATE_HEARTBEAT_INTERVALS 15
/* A slow round trip is remembered for this many intervals, because few links measure one. */
#define SLOW_TRIP_INTERVALS 10
/* An overloaded engine postpones a new link by up to 4 s, and its handshake is slow. */
#define LINKING_ON_RINGS_US (6 * GB_FD_S)
/* A member behind NAT needs several intervals to find out that it must dial this node. */
#define UNDIALLABLE_PATIENCE 4
/* A member that only others reach is still probed every one and a half minutes by default. */
#define PATIENCE_DOUBLINGS_MAX 5

/* ---- The rules of silence -------------------------------------------------------------------- */

/* Phi accrual: a link is silent when a heartbeat this late is less likely than the threshold
 * allows. A jittery link thus gets more time than a steady one. */
static bool is_silent(const gb_detector *d, const gb_fd_link *link, gb_time_us time)
{
    return gb_phi_is_over(&link->phi, d->phi_limit, time - link->silent_since,
                          d->options.acceptable_pause_us, d->options.deviation_min_us);
}

bool gb_fd_falls_silent_by(const gb_detector *d, const gb_fd_member *m, gb_time_us time)
{
    return gb_fd_is_live(m) && gb_fd_is_linked(m) && is_silent(d, &m->link, time);
}

/* Other traffic is a sign of life, but the next heartbeat is due as before. So traffic earns half
 * an interval of silence, where a heartbeat earns a whole one. Under packet loss that would cause
 * false suspicions, so it holds only while heartbeats are punctual. */
static uint64_t silence_after_traffic(const gb_detector *d, const gb_fd_member *m)
{
    if (!gb_fd_is_linked(m) || d->now < d->late_heartbeats_until) {
        return 0;
    }
    return smaller(d->now - m->link.silent_since, d->heartbeat_us / 2);
}

/* A neighbour without a link sends no heartbeats, so phi cannot notice its failure. It is probed
 * once it has been silent for as long as a link may be. A new neighbour first gets time to link, so
 * that a change of the rings starts no probes. */
bool gb_fd_is_overdue(const gb_detector *d, const gb_fd_member *m, gb_time_us time)
{
    if (!m->is_neighbour || !gb_fd_is_live(m) || gb_fd_is_linked(m)) {
        return false;
    }
    uint64_t allowed = d->heartbeat_us + d->options.acceptable_pause_us;
    uint64_t linking_time = allowed + (d->live.count > GB_FD_MESH_MAX ? LINKING_ON_RINGS_US : 0);
    uint64_t patience = (allowed << m->patience) * (m->is_diallable ? 1 : UNDIALLABLE_PATIENCE);
    bool is_linking = m->neighbour_since != 0 && time - m->neighbour_since <= linking_time;
    return !is_linking && time - m->heard_at > patience;
}

/* The member runs, but this node cannot reach it. Probing it less often saves failing dials. */
void gb_fd_grow_patience(gb_fd_member *m)
{
    m->patience = (uint8_t)smaller(m->patience + 1u, PATIENCE_DOUBLINGS_MAX);
}

/* The member has just been running, so its silence begins again and this node's report ends. */
void gb_fd_end_silence(gb_detector *d, gb_fd_member *m)
{
    m->heard_at = d->now;
    m->awaited_since = d->host_time;
    m->link.state = gb_fd_is_linked(m) ? GB_FD_LINK_HEARD : GB_FD_LINK_NONE;
    m->link.silent_since = d->now;
    m->link.is_assumed = false;
    if (m->state == GB_FD_DEAD) {
        m->is_revival_candidate = true;
    }
    d->is_component_stale = d->is_component_stale || m->is_forgotten_elsewhere;
    m->is_forgotten_elsewhere = false;
    gb_fd_retract(d, m);
    if (m->state == GB_FD_SUSPECT) {
        gb_fd_review(d, m);
    }
}

/* Bytes from the member, or an answer to a probe of this node or a helper, outweigh all earlier
 * silence. They end the probe round and this node's report. */
void gb_fd_accept_sign_of_life(gb_detector *d, gb_fd_member *m)
{
    gb_fd_cancel_round(d, m);
    gb_fd_end_silence(d, m);
}

/* ---- Events on links ------------------------------------------------------------------------- */

void gb_fd_forget_heartbeat_intervals(const gb_detector *d, gb_fd_member *m)
{
    gb_phi_init(&m->link.phi, d->heartbeat_us);
    m->link.heartbeat_at = 0;
    m->link.silent_since = d->now;
    m->heard_at = d->now;
}

/* Any bytes prove a link. A new member's first link opens before the member is known. */
void gb_fd_note_bytes(gb_detector *d, gb_fd_member *m)
{
    if (!gb_fd_is_linked(m)) {
        m->link.state = GB_FD_LINK_HEARD;
        m->link.round_trip_us = 0;
        d->is_component_stale = d->is_component_stale || !m->is_in_component;
        gb_fd_plan_verification(d, m);
        gb_fd_forget_heartbeat_intervals(d, m);
    }
    m->patience = 0;
    gb_fd_accept_sign_of_life(d, m);
}

void gb_fd_note_traffic(gb_detector *d, gb_fd_member *m)
{
    uint64_t silence = silence_after_traffic(d, m);
    gb_fd_note_bytes(d, m);
    m->link.silent_since -= silence;
}

static void note_interval(gb_detector *d, gb_fd_link *link, uint64_t round_trip_us)
{
    uint64_t interval = d->now - link->heartbeat_at;
    /* A sixteenth is more than timers jitter, and by default less than a retransmission takes.
     * A link that fell silent shows that its member stalled, and not that the network is lossy. */
    if (!link->was_late && interval > d->heartbeat_us + d->heartbeat_us / 16) {
        d->late_heartbeats_until = d->now + LATE_HEARTBEAT_INTERVALS * d->heartbeat_us;
    }
    /* Neither a single stall nor the burst after it is the peer's rhythm. Two late heartbeats in a
     * row are: the peer may have a longer interval than this node. */
    if (interval * 4 >= d->heartbeat_us && (!link->was_late || link->was_late_before)) {
        /* Outliers would widen the deviation, and delay detection for minutes afterwards. */
        uint64_t least = d->heartbeat_us * 3 / 4;
        uint64_t most = (uint64_t)(link->phi.mean * 1.5);
        gb_phi_record(&link->phi, interval < least ? least : smaller(interval, most));
    }
    /* The round trip across a pause of either process says nothing about the network. */
    if (!link->was_late && (round_trip_us >= d->slow_trip_us || d->now >= d->slow_trip_until)) {
        d->slow_trip_us = round_trip_us;
        d->slow_trip_until = d->now + SLOW_TRIP_INTERVALS * d->heartbeat_us;
    }
}

void gb_fd_note_heartbeat(gb_detector *d, gb_fd_member *m, const gb_event *event)
{
    gb_fd_link *link = &m->link;
    uint64_t round_trip_us = event->duration_us;
    gb_fd_note_bytes(d, m);
    if (link->heartbeat_at != 0) {
        note_interval(d, link, round_trip_us);
    }
    link->heartbeat_at = d->now;
    link->is_assumed = (event->flags & GB_HEARTBEAT_IS_ASSUMED) != 0;
    link->was_late_before = link->was_late;
    link->was_late = false;
    if (round_trip_us != 0) {
        link->round_trip_us = round_trip_us;
        m->answer_us = 2 * round_trip_us; /* one to connect, and one for the answer */
    }
}

void gb_fd_note_link_closed(gb_detector *d, gb_fd_member *m, uint8_t cause)
{
    if (cause == GB_CLOSE_REPLACED) {
        return;
    }
    if (gb_fd_is_linked(m)) {
        m->link.state = GB_FD_LINK_NONE;
    }
    d->is_component_stale = true;
    bool is_deliberate = cause == GB_CLOSE_BY_US || cause == GB_CLOSE_PROTOCOL ||
                         cause == GB_CLOSE_BYE || cause == GB_CLOSE_TLS;
    if (!is_deliberate) {
        /* The end of a relayed link is no hang-up, because the relay may have failed. */
        gb_fd_probe_after_lost_link(d, m, cause == GB_CLOSE_RESET || cause == GB_CLOSE_ENDED);
    }
}

/* ---- Each tick ------------------------------------------------------------------------------- */

void gb_fd_watch_link(gb_detector *d, gb_fd_member *m)
{
    GB_ASSERT(gb_fd_is_linked(m));
    if (is_silent(d, &m->link, d->now)) {
        m->link.state = GB_FD_LINK_SILENT;
        m->link.was_late = true;
    } else {
        m->link.state = GB_FD_LINK_HEARD;
    }
    gb_fd_verify_address(d, m);
}
