/* SPDX-License-Identifier: Apache-2.0 */
/* decision.c: decides whether a member is alive, suspect or dead.
 *
 * PhiAccrualDetector+Decision.swift describes the usual cases, and has the same rules.
 * docs/design/FAILURE-DETECTION.md lists the differences. The main one is that this detector has no
 * local health, so observers always make a final probe. It also tests the proof of a crash apart
 * from `decide`, which runs only in a tick. */
#include "detector/state.h"

#include "platform/assert.h"

/* What this node does about a suspect. */
typedef enum gb_fd_decision {
    GB_FD_WAIT,
    GB_FD_MAKE_FINAL_PROBE,
    GB_FD_DECLARE_DEAD,
} gb_fd_decision;

/* Everything that the decision on one member rests on. */
typedef struct gb_fd_suspect {
    const gb_fd_member *member;
    gb_fd_suspicion suspicion;
    gb_fd_group observers;
    uint32_t votes;
    gb_time_us majority_since; /* a sign of life starts it again */
} gb_fd_suspect;

/* ---- The rules of a death -------------------------------------------------------------------- */

/* More than half of the observers must agree, so that one bad link or one sick observer cannot
 * kill a member. */
static bool is_majority(uint32_t votes, const gb_fd_group *observers)
{
    return votes * 2 > observers->count;
}

/* Crash reports from a majority of all live observers prove that the process has ended. A node
 * that still hears the member rejects the proof, because a proxy or firewall between the member and
 * its observers may have restarted instead. */
static bool proof_of_crash(gb_detector *d, const gb_fd_member *m)
{
    if (!gb_fd_trusts_crashes(d) || m->link.state == GB_FD_LINK_HEARD) {
        return false;
    }
    gb_fd_group observers = gb_fd_live_neighbours(d, m);
    return is_majority(gb_fd_count_votes(d, m, &observers, GB_ACCUSE_CRASHED), &observers);
}

/* An observer that does not report the member probably reaches it. The refutation may have only
 * that path, and on an unreliable network it takes long. */
static bool is_disputed(const gb_detector *d, const gb_fd_suspect *s)
{
    bool is_unanimous = s->votes == s->observers.count;
    bool is_network_unreliable = d->now < d->late_heartbeats_until || d->now < d->unsettled_until;
    return !is_unanimous && is_network_unreliable;
}

/* Lifeguard's timeout. It falls from the maximum for one vote to the minimum for four votes or all
 * observers. A single observer can get no confirmation, so it waits for the maximum. */
static uint64_t suspicion_timeout(const gb_detector *d, uint32_t votes, uint32_t observers)
{
    static const uint64_t logarithms[] = {0, 0, 693, 1099, 1386}; /* 1000 ln(votes) */
    uint64_t most = d->options.suspicion_max_us;
    uint64_t expected = smaller(observers, 4);
    if (expected < 2) {
        return most;
    }
    uint64_t span = most - d->options.suspicion_min_us;
    return most - span * logarithms[smaller(votes, expected)] / logarithms[expected];
}

/* The more observers agree, the sooner a suspect is dead. A disputed majority counts as one vote.
 */
static gb_time_us end_of_suspicion_timeout(const gb_detector *d, const gb_fd_suspect *s)
{
    uint32_t votes = is_disputed(d, s) ? 1 : s->votes;
    return s->suspicion.since + suspicion_timeout(d, votes, s->observers.count);
}

/* A majority must last long enough for a refutation to arrive, however old the suspicion is. */
static gb_time_us end_of_refutation_time(const gb_detector *d, const gb_fd_suspect *s)
{
    /* Within this time each observer probes again, and can retract. */
    uint64_t least = d->options.suspicion_min_us * 3 / 4;
    /* The reports and the refutation each cross several links, which may have to retransmit. */
    uint64_t travel_time = 8 * smaller(d->slow_trip_us, d->options.suspicion_max_us / 8);
    return s->majority_since + larger(least, travel_time);
}

/* Fresh reports arrive one by one, because each observer first waits for its own probes. Those
 * from a healed partition arrive together. */
static bool arrived_at_once(const gb_detector *d, const gb_fd_suspect *s)
{
    /* 20 ms by default: far less than a probe takes, and enough for one exchange. */
    gb_time_us end = s->suspicion.since + d->probe_us / 15;
    uint32_t votes = 0;
    for (uint32_t i = 0; i < s->observers.count; i++) {
        votes += gb_fd_was_reported(s->member, s->observers.members[i], end) ? 1 : 0;
    }
    return is_majority(votes, &s->observers);
}

/* A suspect reporter may be cut off, and then it cannot retract. */
static bool rests_on_suspects(const gb_detector *d, const gb_fd_suspect *s)
{
    uint32_t votes = 0;
    for (uint32_t i = 0; i < s->observers.count; i++) {
        const gb_fd_member *by = s->observers.members[i];
        votes += by->state == GB_FD_ALIVE && gb_fd_reason(d, s->member, by) != 0 ? 1 : 0;
    }
    return !is_majority(votes, &s->observers);
}

/* The observers probe the member once more. Any other node does so only if the reports may be
 * outdated, or a thousand nodes would dial every failed member. */
static bool needs_final_probe(const gb_detector *d, const gb_fd_suspect *s)
{
    const gb_fd_member *m = s->member;
    bool was_heard = gb_fd_is_linked(m) || m->heard_at >= s->suspicion.since;
    return m->is_observed || was_heard || d->now < d->unsettled_until || arrived_at_once(d, s) ||
           rests_on_suspects(d, s);
}

/* The final probe starts so that it ends with the deadline. If it fails sooner, another one starts
 * at the deadline. */
static bool is_final_probe_due(const gb_detector *d, const gb_fd_suspect *s, gb_time_us deadline)
{
    bool has_failed = s->suspicion.final_probe_failed_at >= s->majority_since;
    uint64_t duration = has_failed ? 0 : gb_fd_dial_timeout(d, s->member, GB_FD_FINAL_PROBE);
    return d->now + duration >= deadline;
}

/* A member that this node hears is running, and its refutation will come. An answered probe also
 * starts the refutation time again. */
static bool has_reprieve(const gb_fd_suspect *s)
{
    return s->member->link.state == GB_FD_LINK_HEARD && !s->member->link.is_assumed;
}

/* ---- From alive to dead ---------------------------------------------------------------------- */

void gb_fd_review(gb_detector *d, gb_fd_member *m)
{
    if (!gb_fd_is_live(m)) {
        return;
    }
    gb_fd_declare(d, m, gb_fd_is_reported(m) ? GB_FD_SUSPECT : GB_FD_ALIVE);
    if (m->state == GB_FD_SUSPECT && proof_of_crash(d, m)) {
        gb_fd_declare(d, m, GB_FD_DEAD);
    }
}

/* A suspect is dead if a majority of its observers report it, and it has had time to refute. */
static gb_fd_decision decide(const gb_detector *d, const gb_fd_suspect *s)
{
    if (!is_majority(s->votes, &s->observers)) {
        return GB_FD_WAIT;
    }
    gb_time_us deadline = larger(end_of_suspicion_timeout(d, s), end_of_refutation_time(d, s));
    if (has_reprieve(s) || s->member->round.cause == GB_FD_FINAL_PROBE) {
        return GB_FD_WAIT;
    }
    if (needs_final_probe(d, s) && s->suspicion.final_probe_failed_at < deadline) {
        return is_final_probe_due(d, s, deadline) ? GB_FD_MAKE_FINAL_PROBE : GB_FD_WAIT;
    }
    return d->now < deadline ? GB_FD_WAIT : GB_FD_DECLARE_DEAD;
}

/* Counts the votes, and notes when they became a majority. */
static gb_fd_suspect examine(const gb_detector *d, gb_fd_member *m)
{
    GB_ASSERT(m->state == GB_FD_SUSPECT);
    gb_fd_suspect s = {.member = m, .observers = gb_fd_observers(d, m)};
    s.votes = gb_fd_count_votes(d, m, &s.observers, 0);
    s.suspicion = m->suspicion;
    /* A member that has returned from death may still have votes from before. */
    s.majority_since = larger(gb_fd_update_votes(d, m, &s.observers), s.suspicion.since);
    s.majority_since = larger(s.majority_since, m->heard_at);
    return s;
}

static void review_suspect(gb_detector *d, gb_fd_member *m)
{
    gb_fd_suspect suspect = examine(d, m);
    switch (decide(d, &suspect)) {
    case GB_FD_WAIT:
        break;
    case GB_FD_MAKE_FINAL_PROBE:
        /* Any other round may end in this node's own report, so it goes first. */
        if (m->round.cause == GB_FD_NO_ROUND || m->round.cause == GB_FD_RECOVERY) {
            gb_fd_start_round(d, m, GB_FD_FINAL_PROBE);
        }
        break;
    case GB_FD_DECLARE_DEAD:
        gb_fd_declare(d, m, GB_FD_DEAD);
        break;
    }
}

/* ---- From dead to alive ---------------------------------------------------------------------- */

/* While a majority reports a dead member, only its refutation brings it back. Otherwise nodes that
 * hear it and nodes that do not would disagree. */
static bool stays_dead(const gb_detector *d, const gb_fd_member *m)
{
    gb_fd_group observers = gb_fd_observers(d, m);
    return is_majority(gb_fd_count_votes(d, m, &observers, 0), &observers);
}

static void review_dead(gb_detector *d, gb_fd_member *m)
{
    GB_ASSERT(m->state == GB_FD_DEAD);
    m->is_revival_candidate = false;
    if (!stays_dead(d, m)) {
        d->counts.revivals++;
        gb_fd_declare(d, m, gb_fd_is_reported(m) ? GB_FD_SUSPECT : GB_FD_ALIVE);
    }
}

/* ---- Each tick ------------------------------------------------------------------------------- */

void gb_fd_review_with_observers(gb_detector *d, gb_fd_member *m)
{
    if (m->state == GB_FD_SUSPECT) {
        review_suspect(d, m);
    } else if (m->state == GB_FD_DEAD && m->is_revival_candidate) {
        review_dead(d, m);
    }
}
