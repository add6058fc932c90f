/* SPDX-License-Identifier: Apache-2.0 */
/* test_detector.c: the built-in detector's rules, in virtual time. The test plays the engine of
 * member 0, and answers the probes. Member K is named "nK". */
#include <goferbroke/detector.h>

#include "detector/state.h"
#include "support/gb_test.h"

#include <stdio.h>
#include <string.h>

#define MS UINT64_C(1000)
#define S UINT64_C(1000000)
#define MEMBERS_MAX 40
#define PEERS_MAX 200

typedef struct peer {
    char name[16];
    bool is_quiet;          /* sends no heartbeats */
    uint8_t outcome;        /* of a dial */
    bool answers_helpers;   /* although dials fail */
    uint32_t bridge;        /* the one helper that reaches it although dials fail; 0: none */
    uint32_t times_asked;   /* as a helper */
    uint32_t dials_waiting; /* they time out at `dials_end_at` */
    gb_time_us dials_end_at;
    uint32_t dials;
    uint8_t status; /* as declared */
    uint8_t reason; /* of the standing own report */
    uint32_t reports;
} peer;

typedef struct rig {
    gb_test *t;
    gb_detector *d;
    gb_time_us now;
    bool is_overloaded; /* each tick is 300 ms late, which is too little to count as a pause */
    bool is_sleepless;  /* ignores GB_ACT_TICK */
    uint64_t tick_us;
    gb_time_us tick_at;
    uint32_t ticks;
    uint32_t count;
    peer peers[PEERS_MAX];
} rig;

static gb_slice name_of(const rig *r, uint32_t k)
{
    return gb_slice_from_str(r->peers[k].name);
}

static void give(rig *r, uint32_t k, gb_event event)
{
    event.time_us = r->now;
    event.name = name_of(r, k);
    event.generation = event.generation != 0 ? event.generation : 1;
    gb_detector_handle(r->d, &event);
}

static uint32_t index_of(const rig *r, gb_slice name)
{
    uint32_t k = 0;
    while (!gb_slice_equal(name_of(r, k), name)) {
        k++;
    }
    return k;
}

static void take_actions(rig *r)
{
    for (gb_action action; gb_detector_action_next(r->d, &action);) {
        if (action.kind == GB_ACT_TICK) {
            r->tick_us = r->is_sleepless ? 100 * MS : action.timeout_us;
            r->tick_at = r->now + r->tick_us;
            continue;
        }
        uint32_t k = index_of(r, action.name);
        peer *p = &r->peers[k];
        gb_event result = {.kind = GB_EVENT_PROBE_RESULT, .outcome = p->outcome};
        if (action.kind == GB_ACT_PROBE) {
            p->dials++;
            if (p->outcome == GB_PROBE_UNREACHABLE) {
                p->dials_waiting++;
                p->dials_end_at = r->now + action.timeout_us;
            } else {
                give(r, k, result);
            }
        } else if (action.kind == GB_ACT_PROBE_THROUGH) {
            uint32_t helper = index_of(r, action.helper);
            bool is_answered = p->answers_helpers || helper == p->bridge;
            r->peers[helper].times_asked++;
            result.accuser = name_of(r, helper);
            result.outcome = is_answered ? GB_PROBE_ANSWERED : p->outcome;
            give(r, k, result);
        } else if (action.kind == GB_ACT_ACCUSE || action.kind == GB_ACT_RETRACT) {
            p->reason = action.reason;
            p->reports += action.kind == GB_ACT_ACCUSE ? 1 : 0;
        } else {
            p->status = action.kind == GB_ACT_ALIVE     ? GB_STATUS_ALIVE
                        : action.kind == GB_ACT_SUSPECT ? GB_STATUS_SUSPECT
                                                        : GB_STATUS_DEAD;
        }
    }
}

static void tell(rig *r, uint32_t k, gb_event event)
{
    give(r, k, event);
    take_actions(r);
}

static void update(rig *r, uint32_t k, uint64_t generation, uint64_t incarnation)
{
    tell(r, k,
         (gb_event){.kind = GB_EVENT_MEMBER,
                    .change = GB_CHANGE_UPDATED,
                    .generation = generation,
                    .incarnation = incarnation,
                    .flags = GB_MEMBER_HAS_DETECTOR | (k == 0 ? GB_MEMBER_IS_SELF : 0)});
}

static void report(rig *r, uint32_t by, uint32_t k, uint8_t reason)
{
    tell(r, k,
         (gb_event){.kind = GB_EVENT_ACCUSATION,
                    .accuser = name_of(r, by),
                    .accuser_generation = 1,
                    .reason = reason});
}

static void run(rig *r, uint64_t duration)
{
    for (gb_time_us end = r->now + duration; r->now < end;) {
        r->now += 100 * MS;
        for (uint32_t k = 1; k < r->count; k++) {
            peer *p = &r->peers[k];
            if (!p->is_quiet && r->now % (2 * S) == 0) {
                tell(r, k, (gb_event){.kind = GB_EVENT_HEARTBEAT});
            }
            while (p->dials_waiting > 0 && r->now >= p->dials_end_at) {
                p->dials_waiting--;
                tell(r, k,
                     (gb_event){.kind = GB_EVENT_PROBE_RESULT, .outcome = GB_PROBE_UNREACHABLE});
            }
        }
        if (r->now >= r->tick_at + (r->is_overloaded ? 300 * MS : 0)) {
            r->tick_at = r->now + r->tick_us;
            r->ticks++;
            tell(r, 0, (gb_event){.kind = GB_EVENT_TICK});
        }
    }
}

static bool rig_try(rig *r, gb_test *t, const gb_allocator *allocator, uint32_t count)
{
    *r = (rig){.t = t, .now = 100 * S, .tick_us = 100 * MS, .count = count};
    for (uint32_t k = 0; k < PEERS_MAX; k++) {
        (void)snprintf(r->peers[k].name, sizeof r->peers[k].name, "n%u", k);
    }
    if (gb_detector_open(NULL, NULL, allocator, &r->d, NULL) != GB_OK) {
        return false;
    }
    for (uint32_t k = 0; k < count; k++) {
        update(r, k, 1, 0);
    }
    return true;
}

static void rig_open(rig *r, gb_test *t, uint32_t count)
{
    expect_true(rig_try(r, t, t->allocator, count));
    run(r, 4 * S);
}

static peer *silence(rig *r, uint32_t k)
{
    r->peers[k].is_quiet = true;
    r->peers[k].outcome = GB_PROBE_UNREACHABLE;
    return &r->peers[k];
}

/* Member 1 falls silent, and members 2 to `last` agree as soon as member 0 reports it. */
static peer *freeze(rig *r, uint32_t last)
{
    gb_test *t = r->t;
    peer *p = silence(r, 1);
    for (gb_time_us end = r->now + 5 * S; p->reason == 0 && r->now < end;) {
        run(r, 100 * MS);
    }
    expect_uint(p->reason, GB_ACCUSE_SILENT);
    for (uint32_t by = 2; by <= last; by++) {
        report(r, by, 1, GB_ACCUSE_SILENT);
    }
    expect_uint(p->status, GB_STATUS_SUSPECT);
    return p;
}

GB_TEST(detector, phi_passes_8_at_5_6_deviations)
{
    gb_phi phi = {.mean = 2e6};
    expect_false(gb_phi_is_over(&phi, gb_phi_limit(8), 3280 * MS, S, 50 * MS));
    expect_true(gb_phi_is_over(&phi, gb_phi_limit(8), 3281 * MS, S, 50 * MS));
    /* Between two rows of the table: 7.03 deviations. */
    expect_false(gb_phi_is_over(&phi, gb_phi_limit(12), 3350 * MS, S, 50 * MS));
    expect_true(gb_phi_is_over(&phi, gb_phi_limit(12), 3354 * MS, S, 50 * MS));
}

GB_TEST(detector, the_reported_phi_agrees_with_the_threshold)
{
    gb_phi phi = {.mean = 2e6};
    expect_true(gb_phi_value(&phi, 0, S, 50 * MS) == 0);
    double at_mean = gb_phi_value(&phi, 3 * S, S, 50 * MS);
    expect_true(at_mean > 0.3 && at_mean < 0.302);
    expect_true(gb_phi_value(&phi, 3280 * MS, S, 50 * MS) < 8);
    expect_true(gb_phi_value(&phi, 3281 * MS, S, 50 * MS) > 8);
    expect_true(gb_phi_value(&phi, 60 * S, S, 50 * MS) > 100);
}

GB_TEST(detector, a_link_has_its_phi_and_its_own_round_trip)
{
    rig r;
    rig_open(&r, t, 5);
    double phi;
    uint64_t round_trip;
    tell(&r, 1, (gb_event){.kind = GB_EVENT_HEARTBEAT, .duration_us = 450});
    expect_true(gb_detector_read_link(r.d, name_of(&r, 1), &phi, &round_trip));
    expect_true(phi == 0);
    expect_uint(round_trip, 450);
    freeze(&r, 1);
    expect_true(gb_detector_read_link(r.d, name_of(&r, 1), &phi, &round_trip));
    expect_true(phi > 8);
    tell(&r, 1, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_BY_US});
    expect_false(gb_detector_read_link(r.d, name_of(&r, 1), &phi, &round_trip));
    tell(&r, 1, (gb_event){.kind = GB_EVENT_LINK_OPENED});
    expect_true(gb_detector_read_link(r.d, name_of(&r, 1), &phi, &round_trip));
    expect_uint(round_trip, 0);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_death_a_revival_and_a_pause_are_counted)
{
    rig r;
    rig_open(&r, t, 5);
    const gb_detector_counts *counts = gb_detector_read_counts(r.d);
    expect_uint(counts->checks + counts->pauses, 0);
    expect_uint(counts->probes, 4);
    expect_uint(counts->probes_answered, 4);
    freeze(&r, 4);
    run(&r, 5 * S);
    expect_true(counts->checks >= 2 && counts->probes_through_others >= 3);
    expect_uint(counts->accusations, 1);
    expect_uint(counts->suspicions, 1);
    expect_uint(counts->deaths, 1);
    update(&r, 1, 1, 1);
    expect_uint(counts->revivals, 1);
    expect_uint(counts->retractions, 1);
    r.now += 3 * S;
    run(&r, 100 * MS);
    expect_uint(counts->pauses, 1);
    expect_uint(counts->paused_us, 3 * S);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_healthy_member_is_dialled_once)
{
    rig r;
    rig_open(&r, t, 5);
    run(&r, 600 * S);
    expect_uint(r.peers[1].dials, 1);
    expect_uint(r.peers[1].reports, 0);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_calm_detector_ticks_twice_a_second)
{
    rig r;
    rig_open(&r, t, 5);
    const peer *p = freeze(&r, 4);
    run(&r, 10 * S);
    expect_uint(p->status, GB_STATUS_DEAD);
    r.ticks = 0;
    run(&r, 60 * S);
    expect_uint(r.ticks, 120);
    expect_uint(gb_detector_read_counts(r.d)->pauses, 0);
    expect_uint(gb_fd_excused_silence(r.d), 0);
    gb_detector_close(r.d);
}

typedef enum trouble {
    TROUBLE_SILENCE,
    TROUBLE_REPORTS,
    TROUBLE_CLOSED_LINK,
    TROUBLE_UNVERIFIED_LINK,
    TROUBLE_COUNT,
} trouble;

static void cause_trouble(rig *r, trouble kind)
{
    silence(r, 1);
    if (kind == TROUBLE_REPORTS) {
        for (uint32_t by = 2; by <= 4; by++) {
            report(r, by, 1, GB_ACCUSE_SILENT);
        }
    } else if (kind == TROUBLE_CLOSED_LINK) {
        tell(r, 1, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_BY_US});
    } else if (kind == TROUBLE_UNVERIFIED_LINK) {
        update(r, 1, 2, 0);
        tell(r, 1, (gb_event){.kind = GB_EVENT_LINK_OPENED, .generation = 2});
    }
}

GB_TEST(detector, sleeping_delays_no_probe_report_or_death)
{
    for (trouble kind = 0; kind < TROUBLE_COUNT; kind++) {
        for (uint64_t phase = 0; phase < 2 * S; phase += 100 * MS) {
            rig rigs[2];
            for (int i = 0; i < 2; i++) {
                expect_true(rig_try(&rigs[i], t, t->allocator, 5));
                rigs[i].is_sleepless = i == 1;
                run(&rigs[i], 20 * S + phase);
                cause_trouble(&rigs[i], kind);
            }
            for (int step = 0; step < 200; step++) {
                run(&rigs[0], 100 * MS);
                run(&rigs[1], 100 * MS);
                expect_uint(rigs[0].peers[1].dials, rigs[1].peers[1].dials);
                expect_uint(rigs[0].peers[1].reason, rigs[1].peers[1].reason);
                expect_uint(rigs[0].peers[1].status, rigs[1].peers[1].status);
            }
            expect_true(rigs[0].peers[1].status != GB_STATUS_ALIVE);
            expect_true(rigs[0].ticks < rigs[1].ticks);
            gb_detector_close(rigs[0].d);
            gb_detector_close(rigs[1].d);
        }
    }
}

GB_TEST(detector, a_calm_tick_may_be_as_late_as_any_other_before_it_shows_a_pause)
{
    for (uint64_t lateness = 400 * MS; lateness <= 401 * MS; lateness += MS) {
        rig r;
        rig_open(&r, t, 5);
        expect_uint(r.tick_us, 500 * MS);
        r.now = r.tick_at + lateness;
        tell(&r, 0, (gb_event){.kind = GB_EVENT_TICK});
        expect_uint(gb_detector_read_counts(r.d)->pauses, lateness > 400 * MS ? 1 : 0);
        expect_uint(r.tick_us, 100 * MS);
        gb_detector_close(r.d);
    }
}

GB_TEST(detector, a_frozen_member_is_dead_within_8_seconds)
{
    rig r;
    rig_open(&r, t, 5);
    gb_time_us begin = r.now;
    peer *p = freeze(&r, 4);
    run(&r, 1800 * MS);
    expect_uint(p->status, GB_STATUS_SUSPECT);
    run(&r, begin + 7 * S - r.now);
    expect_uint(p->status, GB_STATUS_DEAD);
    update(&r, 1, 1, 1);
    expect_uint(p->status, GB_STATUS_ALIVE);
    expect_uint(p->reason, 0);
    gb_detector_close(r.d);
}

GB_TEST(detector, an_assumed_heartbeat_delays_neither_the_probe_nor_the_death)
{
    rig r;
    rig_open(&r, t, 5);
    peer *p = silence(&r, 1);
    tell(&r, 1, (gb_event){.kind = GB_EVENT_HEARTBEAT, .flags = GB_HEARTBEAT_IS_ASSUMED});
    uint32_t dials = p->dials;
    for (uint32_t by = 2; by <= 4; by++) {
        report(&r, by, 1, GB_ACCUSE_SILENT);
    }
    run(&r, 100 * MS);
    expect_true(p->dials > dials);
    run(&r, 2400 * MS);
    expect_uint(p->status, GB_STATUS_DEAD);
    gb_detector_close(r.d);
}

GB_TEST(detector, two_long_intervals_do_not_delay_later_detection)
{
    rig r;
    rig_open(&r, t, 5);
    run(&r, 40 * S);
    for (int i = 0; i < 2; i++) {
        r.peers[1].is_quiet = true;
        run(&r, 12 * S);
        r.peers[1].is_quiet = false;
        run(&r, 2 * S);
    }
    run(&r, 10 * S);
    peer *p = silence(&r, 1);
    run(&r, 6 * S);
    expect_uint(p->reason, GB_ACCUSE_SILENT);
    gb_detector_close(r.d);
}

GB_TEST(detector, half_of_the_observers_are_no_majority)
{
    rig r;
    rig_open(&r, t, 5);
    peer *p = freeze(&r, 2);
    run(&r, 60 * S);
    expect_uint(p->status, GB_STATUS_SUSPECT);
    gb_detector_close(r.d);
}

GB_TEST(detector, after_a_false_suspicion_only_all_observers_shorten_the_timeout)
{
    for (uint32_t last = 3; last <= 4; last++) {
        rig r;
        rig_open(&r, t, 5);
        report(&r, 2, 3, GB_ACCUSE_SILENT);
        peer *p = freeze(&r, last);
        update(&r, 3, 1, 1);
        run(&r, 2500 * MS);
        uint8_t status = last == 4 ? GB_STATUS_DEAD : GB_STATUS_SUSPECT;
        expect_uint(p->status, status);
        run(&r, 7 * S);
        expect_uint(p->status, status);
        run(&r, S);
        expect_uint(p->status, GB_STATUS_DEAD);
        gb_detector_close(r.d);
    }
}

GB_TEST(detector, a_member_that_a_helper_reaches_is_not_reported)
{
    rig r;
    rig_open(&r, t, 5);
    silence(&r, 1)->answers_helpers = true;
    run(&r, 60 * S);
    expect_true(r.peers[1].dials > 1);
    expect_uint(r.peers[1].reports, 0);
    gb_detector_close(r.d);
}

GB_TEST(detector, the_final_probe_saves_a_member_that_this_node_reported)
{
    rig r;
    rig_open(&r, t, 2);
    peer *p = freeze(&r, 0);
    run(&r, 8500 * MS); /* the last recheck before the timeout has begun */
    p->outcome = GB_PROBE_ANSWERED;
    for (int i = 0; i < 30; i++) {
        run(&r, 100 * MS);
        expect_true(p->status != GB_STATUS_DEAD);
    }
    expect_uint(p->status, GB_STATUS_ALIVE);
    gb_detector_close(r.d);
}

GB_TEST(detector, old_reports_do_not_end_a_member_that_answers)
{
    rig r;
    rig_open(&r, t, 5);
    r.peers[1].is_quiet = true;
    tell(&r, 1, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_BY_US});
    for (uint32_t by = 2; by < 5; by++) {
        report(&r, by, 1, GB_ACCUSE_SILENT);
    }
    run(&r, 60 * S);
    expect_uint(r.peers[1].status, GB_STATUS_SUSPECT);
    update(&r, 1, 1, 1);
    expect_uint(r.peers[1].status, GB_STATUS_ALIVE);
    gb_detector_close(r.d);
}

/* Opens a cluster with rings, and returns a member that member 0 neither observes nor has a link
 * to. */
static uint32_t rig_open_with_far_member(rig *r, gb_test *t)
{
    rig_open(r, t, MEMBERS_MAX);
    uint32_t k = 2;
    while (gb_fd_find(r->d, name_of(r, k))->is_observed) {
        k++;
    }
    r->peers[k].is_quiet = true;
    tell(r, k, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_BY_US});
    run(r, S);
    return k;
}

static void report_by_observers(rig *r, uint32_t k, uint64_t apart)
{
    gb_fd_group observers = gb_fd_live_neighbours(r->d, gb_fd_find(r->d, name_of(r, k)));
    for (uint32_t i = 0; i < observers.count; i++) {
        report(r, index_of(r, observers.members[i]->name), k, GB_ACCUSE_SILENT);
        run(r, i == 0 ? apart : 0);
    }
}

/* Only `bridge` reaches the neighbour of member 0 that this returns. */
static uint32_t cut_off_a_neighbour(rig *r, uint32_t bridge)
{
    uint32_t k = 1;
    while (r->peers[k].is_quiet || !gb_fd_find(r->d, name_of(r, k))->is_neighbour) {
        k++;
    }
    silence(r, k)->bridge = bridge;
    tell(r, k, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_TIMED_OUT});
    return k;
}

/* Member `k` refutes each report of member 0. */
static void run_with_refutations(rig *r, uint32_t k, uint64_t duration)
{
    for (gb_time_us end = r->now + duration; r->now < end;) {
        run(r, 100 * MS);
        if (r->peers[k].reason != 0) {
            update(r, k, 1, r->peers[k].reports);
        }
    }
}

/* The last member that neither observes member 0 nor has a link to it, and so is no usual helper.
 */
static uint32_t rig_open_with_bridge(rig *r, gb_test *t)
{
    rig_open(r, t, MEMBERS_MAX);
    uint32_t k = MEMBERS_MAX - 1;
    while (gb_fd_find(r->d, name_of(r, k))->is_observed) {
        k--;
    }
    r->peers[k].is_quiet = true;
    tell(r, k, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_BY_US});
    return k;
}

GB_TEST(detector, a_search_begins_with_the_member_that_was_never_suspected)
{
    rig r;
    uint32_t bridge = rig_open_with_bridge(&r, t);
    for (uint32_t k = 1; k < r.count; k++) {
        if (k != bridge) {
            report(&r, bridge, k, GB_ACCUSE_SILENT);
            tell(&r, k, (gb_event){.kind = GB_EVENT_RETRACTION, .accuser = name_of(&r, bridge)});
        }
    }
    uint32_t k = cut_off_a_neighbour(&r, bridge);
    run_with_refutations(&r, k, 600 * S);
    expect_uint(r.peers[k].reports, 1);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_search_asks_every_member_in_turn_and_its_result_serves_other_members)
{
    rig r;
    uint32_t bridge = rig_open_with_bridge(&r, t);
    uint32_t first = cut_off_a_neighbour(&r, bridge);
    run_with_refutations(&r, first, 1200 * S);
    expect_true(r.peers[first].reports <= MEMBERS_MAX / 8);
    uint32_t second = cut_off_a_neighbour(&r, bridge);
    run(&r, 600 * S);
    expect_uint(r.peers[second].reports, 0);
    gb_detector_close(r.d);
}

GB_TEST(detector, the_end_of_a_detour_is_noticed_when_its_helper_reports_or_is_reported)
{
    for (int is_reported = 0; is_reported < 2; is_reported++) {
        rig r;
        rig_open(&r, t, 5);
        uint32_t k = cut_off_a_neighbour(&r, 4);
        run(&r, 120 * S);
        r.peers[k].bridge = 0;
        run(&r, 2 * S);
        expect_uint(r.peers[k].reports, 0);
        report(&r, is_reported ? 3 : 4, is_reported ? 4 : 3, GB_ACCUSE_SILENT);
        run(&r, 1500 * MS);
        expect_uint(r.peers[k].reports, 1);
        gb_detector_close(r.d);
    }
}

GB_TEST(detector, a_detour_and_a_search_end_when_the_member_is_heard_again)
{
    rig r;
    uint32_t bridge = rig_open_with_bridge(&r, t);
    uint32_t k = cut_off_a_neighbour(&r, bridge);
    run_with_refutations(&r, k, 1200 * S);
    expect_uint(r.d->detour_count, 1);
    r.peers[k].is_quiet = false;
    run(&r, 15 * S);
    expect_uint(r.d->detour_count, 0);
    r.peers[bridge].times_asked = 0;
    cut_off_a_neighbour(&r, bridge);
    expect_uint(r.peers[bridge].times_asked, 0);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_forgotten_helper_is_not_asked)
{
    rig r;
    rig_open(&r, t, 5);
    uint32_t k = cut_off_a_neighbour(&r, 4);
    tell(&r, 4, (gb_event){.kind = GB_EVENT_MEMBER, .change = GB_CHANGE_FORGOTTEN});
    run(&r, 10 * S);
    expect_uint(r.peers[4].times_asked, 1);
    expect_uint(r.peers[k].reports, 1);
    gb_detector_close(r.d);
}

GB_TEST(detector, only_its_observers_dial_a_silent_member)
{
    rig r;
    uint32_t k = rig_open_with_far_member(&r, t);
    peer *p = silence(&r, k);
    report_by_observers(&r, k, 300 * MS);
    run(&r, 1600 * MS);
    expect_uint(p->status, GB_STATUS_SUSPECT);
    run(&r, 200 * MS);
    expect_uint(p->status, GB_STATUS_DEAD);
    expect_uint(p->dials, 0);
    gb_detector_close(r.d);
}

GB_TEST(detector, any_node_dials_a_member_whose_reports_may_be_old)
{
    enum { ALL_AT_ONCE, AFTER_A_PAUSE, AFTER_A_RETURN, BY_SUSPECTS, CASE_COUNT };
    for (int sign = 0; sign < CASE_COUNT; sign++) {
        rig r;
        uint32_t k = rig_open_with_far_member(&r, t);
        r.now += sign == AFTER_A_PAUSE ? 2 * S : 0;
        if (sign == AFTER_A_RETURN) {
            report(&r, k, 1, GB_ACCUSE_SILENT);
            update(&r, 1, 1, 1);
        }
        for (uint32_t other = 1; other < r.count && sign == BY_SUSPECTS; other++) {
            report(&r, k, other, GB_ACCUSE_SILENT);
        }
        report_by_observers(&r, k, sign == ALL_AT_ONCE ? 0 : 300 * MS);
        run(&r, 30 * S);
        expect_uint(r.peers[k].status, GB_STATUS_SUSPECT);
        expect_uint(gb_detector_read_counts(r.d)->deaths, 0);
        gb_detector_close(r.d);
    }
}

static void become_observer_of(rig *r, uint32_t k)
{
    for (uint32_t other = r->count - 1; !gb_fd_find(r->d, name_of(r, k))->is_neighbour; other--) {
        tell(r, other, (gb_event){.kind = GB_EVENT_MEMBER, .status = GB_STATUS_LEFT});
        tell(r, 0, (gb_event){.kind = GB_EVENT_TICK});
    }
}

/* Lets the fewest members leave that make member `k` a ring neighbour of member 0. */
static void empty_shortest_arc_to(rig *r, uint32_t k)
{
    uint64_t fewest = UINT64_MAX;
    for (uint32_t arc = 0; arc < 2 * GB_RING_COUNT; arc++) {
        uint64_t from = gb_ring_place(name_of(r, arc % 2 == 0 ? 0 : k), arc / 2);
        uint64_t to = gb_ring_place(name_of(r, arc % 2 == 0 ? k : 0), arc / 2);
        uint64_t inside = 0;
        for (uint32_t i = 1; i < r->count; i++) {
            if (i != k && gb_ring_place(name_of(r, i), arc / 2) - from < to - from) {
                inside |= UINT64_C(1) << i;
            }
        }
        fewest = __builtin_popcountll(inside) < __builtin_popcountll(fewest) ? inside : fewest;
    }
    for (uint32_t i = 1; i < r->count; i++) {
        if ((fewest >> i & 1) != 0) {
            tell(r, i, (gb_event){.kind = GB_EVENT_MEMBER, .status = GB_STATUS_LEFT});
        }
    }
    tell(r, 0, (gb_event){.kind = GB_EVENT_TICK});
}

GB_TEST(detector, a_new_neighbour_has_time_to_link)
{
    for (int is_mesh = 0; is_mesh <= 1; is_mesh++) {
        rig r;
        uint32_t k = rig_open_with_far_member(&r, t);
        peer *p = silence(&r, k);
        run(&r, 60 * S);
        if (!is_mesh) {
            empty_shortest_arc_to(&r, k);
        }
        become_observer_of(&r, k);
        expect_true((r.d->live.count <= GB_FD_MESH_MAX) == is_mesh);
        run(&r, (is_mesh ? 3 : 9) * S);
        expect_uint(p->dials, 0);
        run(&r, S);
        expect_true(p->dials > 0);
        expect_uint(p->reason, 0); /* its handshake gets four probe timeouts */
        run(&r, 400 * MS);
        expect_uint(p->reason, GB_ACCUSE_UNREACHABLE);
        gb_detector_close(r.d);
    }
}

GB_TEST(detector, a_new_observer_confirms_a_report_without_asking_all_its_peers)
{
    rig r;
    uint32_t k = rig_open_with_far_member(&r, t);
    peer *p = silence(&r, k);
    become_observer_of(&r, k);
    report(&r, 1, k, GB_ACCUSE_SILENT);
    run(&r, S);
    expect_uint(p->reason, GB_ACCUSE_UNREACHABLE);
    expect_true(gb_detector_read_counts(r.d)->probes_through_others <= 3);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_recent_slow_round_trip_leaves_more_time_to_refute)
{
    for (uint64_t age = 0; age <= 20 * S; age += 20 * S) {
        rig r;
        rig_open(&r, t, 5);
        tell(&r, 2, (gb_event){.kind = GB_EVENT_HEARTBEAT, .duration_us = 600 * MS});
        run(&r, age);
        peer *p = freeze(&r, 4);
        run(&r, 4500 * MS);
        expect_uint(p->status, age == 0 ? GB_STATUS_SUSPECT : GB_STATUS_DEAD);
        run(&r, S);
        expect_uint(p->status, GB_STATUS_DEAD);
        gb_detector_close(r.d);
    }
}

GB_TEST(detector, a_majority_of_crash_reports_needs_no_timeout)
{
    rig r;
    rig_open(&r, t, 5);
    silence(&r, 1)->outcome = GB_PROBE_REFUSED;
    tell(&r, 1, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_RESET});
    expect_uint(r.peers[1].reason, GB_ACCUSE_CRASHED);
    report(&r, 2, 1, GB_ACCUSE_CRASHED);
    expect_uint(r.peers[1].status, GB_STATUS_SUSPECT);
    report(&r, 3, 1, GB_ACCUSE_CRASHED);
    expect_uint(r.peers[1].status, GB_STATUS_DEAD);
    update(&r, 1, 2, 0);
    expect_uint(r.peers[1].status, GB_STATUS_ALIVE);
    gb_detector_close(r.d);
}

GB_TEST(detector, an_observer_without_a_link_confirms_a_crash_report_only_on_a_refusal)
{
    static const struct {
        uint8_t reported, outcome;
        bool is_linked, is_confirmed;
    } cases[] = {
        {GB_ACCUSE_CRASHED, GB_PROBE_REFUSED, false, true},
        {GB_ACCUSE_CRASHED, GB_PROBE_REFUSED, true, false},
        {GB_ACCUSE_CRASHED, GB_PROBE_UNREACHABLE, false, false},
        {GB_ACCUSE_SILENT, GB_PROBE_REFUSED, false, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        rig r;
        rig_open(&r, t, 5);
        peer *p = silence(&r, 1);
        p->outcome = cases[i].outcome;
        if (!cases[i].is_linked) {
            tell(&r, 1, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_BY_US});
        }
        report(&r, 2, 1, cases[i].reported);
        report(&r, 3, 1, cases[i].reported);
        run(&r, S);
        expect_uint(p->reason, cases[i].is_confirmed ? GB_ACCUSE_CRASHED : GB_ACCUSE_UNREACHABLE);
        expect_uint(p->status, cases[i].is_confirmed ? GB_STATUS_DEAD : GB_STATUS_SUSPECT);
        gb_detector_close(r.d);
    }
}

GB_TEST(detector, other_traffic_earns_half_an_interval_of_silence)
{
    /* Milliseconds after the last heartbeat. Traffic never shortens what the heartbeat earned. */
    static const struct {
        uint64_t traffic_until, probed_at;
    } cases[] = {{500, 3400}, {1900, 4300}, {20000, 22400}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        rig r;
        rig_open(&r, t, 5);
        run(&r, 56 * S);
        peer *p = silence(&r, 1);
        uint32_t dials = p->dials;
        uint64_t passed = 0;
        for (; p->dials == dials; passed += 100) {
            if (passed <= cases[i].traffic_until) {
                tell(&r, 1, (gb_event){.kind = GB_EVENT_ACTIVITY});
            }
            run(&r, 100 * MS);
        }
        expect_uint(passed, cases[i].probed_at);
        gb_detector_close(r.d);
    }
}

GB_TEST(detector, after_a_late_heartbeat_traffic_earns_a_whole_interval)
{
    rig r;
    rig_open(&r, t, 5);
    run(&r, 54 * S);
    r.peers[2].is_quiet = true;
    run(&r, 2200 * MS);
    r.peers[2].is_quiet = false;
    tell(&r, 2, (gb_event){.kind = GB_EVENT_HEARTBEAT});
    peer *p = silence(&r, 1);
    uint32_t dials = p->dials;
    run(&r, 1700 * MS);
    tell(&r, 1, (gb_event){.kind = GB_EVENT_ACTIVITY});
    run(&r, 3300 * MS);
    expect_uint(p->dials, dials);
    run(&r, 100 * MS);
    expect_true(p->dials > dials);
    gb_detector_close(r.d);
}

GB_TEST(detector, the_end_of_a_relayed_link_is_no_crash)
{
    rig r;
    rig_open(&r, t, 2);
    silence(&r, 1)->outcome = GB_PROBE_REFUSED;
    tell(&r, 1, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_RELAY});
    run(&r, 5 * S);
    expect_uint(r.peers[1].reason, GB_ACCUSE_LINK_LOST);
    expect_uint(r.peers[1].status, GB_STATUS_SUSPECT);
    gb_detector_close(r.d);
}

GB_TEST(detector, an_own_pause_is_not_held_against_others)
{
    rig r;
    rig_open(&r, t, 5);
    peer *p = silence(&r, 1);
    r.now += 60 * S;
    run(&r, 2 * S);
    expect_uint(p->dials, 1);
    run(&r, 4 * S);
    expect_uint(p->reason, GB_ACCUSE_SILENT);
    gb_detector_close(r.d);
}

static void rig_open_overloaded(rig *r, gb_test *t)
{
    rig_open(r, t, 5);
    r->is_overloaded = true;
    run(r, 60 * S);
}

GB_TEST(detector, lasting_late_ticks_withhold_the_first_report_for_a_bounded_time)
{
    rig r;
    rig_open_overloaded(&r, t);
    peer *p = silence(&r, 1);
    run(&r, 9 * S); /* 40 times the excess lateness of 250 ms is 10 s */
    expect_uint(p->reports, 0);
    run(&r, 3 * S);
    expect_uint(p->reason, GB_ACCUSE_SILENT);
    gb_detector_close(r.d);
}

/* Silences the first member that member 0 observes, or the first that it does not. */
static peer *silence_by_role(rig *r, bool is_observed)
{
    uint32_t k = 1;
    while (gb_fd_find(r->d, name_of(r, k))->is_neighbour != is_observed) {
        k++;
    }
    return silence(r, k);
}

GB_TEST(detector, late_ticks_excuse_twice_the_silence_among_200_members)
{
    rig r;
    rig_open(&r, t, 200);
    r.is_overloaded = true;
    run(&r, 20 * S);
    peer *p = silence_by_role(&r, true);
    run(&r, 18 * S);
    expect_uint(p->reports, 0);
    run(&r, 4 * S);
    expect_uint(p->reason, GB_ACCUSE_SILENT);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_busy_node_leaves_a_member_to_its_observers)
{
    rig r;
    rig_open(&r, t, 40);
    r.is_overloaded = true;
    run(&r, 20 * S);
    peer *p = silence_by_role(&r, false);
    run(&r, 40 * S);
    expect_uint(p->reports, 0);
    r.is_overloaded = false;
    run(&r, 12 * S);
    expect_uint(p->reason, GB_ACCUSE_SILENT);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_pause_before_every_tick_delays_the_first_report_by_less_than_a_minute)
{
    rig r;
    rig_open(&r, t, 5);
    for (int second = 0; second < 120; second++) {
        if (second == 60) {
            expect_uint(silence(&r, 1)->reports, 0);
        }
        r.now += 900 * MS;
        run(&r, 100 * MS);
    }
    expect_uint(r.peers[1].reason, GB_ACCUSE_SILENT);
    gb_detector_close(r.d);
}

GB_TEST(detector, one_late_tick_hardly_delays_the_first_report)
{
    rig r;
    rig_open(&r, t, 5);
    run(&r, 60 * S);
    peer *p = silence(&r, 1);
    run(&r, 2800 * MS);
    r.is_overloaded = true;
    run(&r, 400 * MS);
    r.is_overloaded = false;
    run(&r, 800 * MS);
    expect_uint(p->reason, GB_ACCUSE_SILENT);
    gb_detector_close(r.d);
}

GB_TEST(detector, late_ticks_do_not_withhold_a_crash_report)
{
    rig r;
    rig_open_overloaded(&r, t);
    silence(&r, 1)->outcome = GB_PROBE_REFUSED;
    tell(&r, 1, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_RESET});
    expect_uint(r.peers[1].reason, GB_ACCUSE_CRASHED);
    gb_detector_close(r.d);
}

GB_TEST(detector, late_ticks_do_not_withhold_the_confirmation_of_a_report)
{
    rig r;
    rig_open_overloaded(&r, t);
    peer *p = silence(&r, 1);
    run(&r, 4800 * MS);
    expect_uint(p->reports, 0);
    report(&r, 2, 1, GB_ACCUSE_SILENT);
    run(&r, 1200 * MS);
    expect_uint(p->reports, 1);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_node_that_is_cut_off_declares_all_others_dead)
{
    rig r;
    rig_open(&r, t, MEMBERS_MAX);
    for (uint32_t k = 1; k < r.count; k++) {
        (void)silence(&r, k);
    }
    run(&r, 20 * S);
    for (uint32_t k = 1; k < r.count; k++) {
        expect_uint(r.peers[k].status, GB_STATUS_DEAD);
    }
    gb_detector_close(r.d);
}

GB_TEST(detector, a_member_that_others_reaped_is_judged_alone)
{
    rig r;
    rig_open(&r, t, 5);
    peer *p = silence(&r, 1);
    tell(&r, 1, (gb_event){.kind = GB_EVENT_LINK_CLOSED, .cause = GB_CLOSE_BY_US});
    tell(&r, 1, (gb_event){.kind = GB_EVENT_BURIED});
    run(&r, 12 * S);
    expect_uint(p->status, GB_STATUS_DEAD);
    gb_detector_close(r.d);
}

GB_TEST(detector, a_report_waits_for_its_members_and_ends_with_its_author)
{
    rig r;
    rig_open(&r, t, 3);
    report(&r, 4, 3, GB_ACCUSE_SILENT);
    run(&r, S);
    update(&r, 3, 1, 0);
    update(&r, 4, 1, 0);
    run(&r, 100 * MS);
    expect_uint(r.peers[3].status, GB_STATUS_SUSPECT);
    tell(&r, 4, (gb_event){.kind = GB_EVENT_MEMBER, .change = GB_CHANGE_FORGOTTEN});
    run(&r, 100 * MS);
    expect_uint(r.peers[3].status, GB_STATUS_ALIVE);
    gb_detector_close(r.d);
}

GB_TEST(detector, observers_are_the_ring_neighbours_of_the_engine)
{
    for (uint32_t count = 1; count < MEMBERS_MAX; count++) {
        rig r;
        expect_true(rig_try(&r, t, t->allocator, count));
        tell(&r, count, (gb_event){.kind = GB_EVENT_MEMBER}); /* has no detector */
        gb_slice names[MEMBERS_MAX];
        for (uint32_t k = 0; k < count; k++) {
            names[k] = name_of(&r, k);
        }
        for (uint32_t k = 0; k <= count; k++) {
            uint32_t found[MEMBERS_MAX];
            uint32_t found_count = gb_ring_neighbours(names, count, name_of(&r, k), 16, found);
            gb_fd_group group = gb_fd_live_neighbours(r.d, gb_fd_find(r.d, name_of(&r, k)));
            expect_uint(group.count, found_count);
            uint64_t difference = 0;
            for (uint32_t i = 0; i < found_count; i++) {
                difference ^= UINT64_C(1) << found[i];
                difference ^= UINT64_C(1) << index_of(&r, group.members[i]->name);
            }
            expect_uint(difference, 0);
        }
        gb_detector_close(r.d);
    }
}

GB_TEST(detector, single_changes_keep_the_rings_sorted)
{
    rig r;
    rig_open(&r, t, PEERS_MAX);
    for (uint32_t k = 1; k < PEERS_MAX; k++) {
        tell(&r, k, (gb_event){.kind = GB_EVENT_MEMBER, .change = GB_CHANGE_FORGOTTEN});
        update(&r, k / 2, 2, 0);
        expect_false(r.d->are_rings_stale);
        gb_fd_place kept[GB_RING_COUNT * PEERS_MAX];
        uint32_t count = r.d->live.count;
        memcpy(kept, r.d->live.places, sizeof *kept * GB_RING_COUNT * count);
        r.d->are_rings_stale = true;
        gb_fd_find_component(r.d);
        expect_uint(r.d->live.count, count);
        for (uint32_t i = 0; i < GB_RING_COUNT * count; i++) {
            expect_true(kept[i].member == r.d->live.places[i].member);
        }
    }
    gb_detector_close(r.d);
}

static bool survive_a_failed_allocation(gb_test *t, const gb_allocator *allocator)
{
    rig r;
    if (!rig_try(&r, t, allocator, 12)) {
        return false;
    }
    if (gb_detector_needs_members(r.d)) {
        for (uint32_t k = 0; k < r.count; k++) {
            update(&r, k, 1, 0);
        }
    }
    run(&r, 4 * S);
    peer *p = freeze(&r, 11);
    run(&r, 3 * S);
    expect_uint(p->status, GB_STATUS_DEAD);
    gb_detector_close(r.d);
    return true;
}

GB_TEST(detector, a_death_is_noticed_whichever_allocation_fails)
{
    gb_test_each_allocation_failure(t, survive_a_failed_allocation);
}

GB_TEST(detector, an_option_out_of_range_is_named)
{
    gb_detector *d = NULL;
    gb_err_info info;
    gb_detector_options options = {.size = sizeof options, .phi_threshold = 0.5};
    expect_err(gb_detector_open(&options, NULL, t->allocator, &d, &info), GB_EINVAL);
    expect_not_null(strstr(info.text, "phi_threshold"));
    options = (gb_detector_options){.size = sizeof options, .suspicion_min_us = 1};
    expect_err(gb_detector_open(&options, NULL, t->allocator, &d, &info), GB_EINVAL);
    expect_not_null(strstr(info.text, "suspicion_min_us"));
    expect_null(d);
}
