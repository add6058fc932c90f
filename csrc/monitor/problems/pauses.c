/* SPDX-License-Identifier: Apache-2.0 */
/* pauses.c: decides when the pauses of this process are a problem.
 *
 * Each pause adds its length to a score, and running lowers the score again. So two long pauses in
 * a minute are a problem, and so is a process that gets little CPU time for ten seconds. */
#include "monitor/problems/conditions.h"

#include "platform/assert.h"

#include <inttypes.h>
#include <stdio.h>

#define SECOND_US UINT64_C(1000000)
/* What one pause adds at most. A laptop's sleep or a VM's migration must not be a problem. */
#define PAUSE_SCORE_MAX_US (5 * SECOND_US)
#define PROBLEM_SCORE_US (8 * SECOND_US)
#define SCORE_MAX_US (10 * SECOND_US)
/* Running for this many seconds takes one second off the score, so it is zero after five minutes.
 */
#define RECOVERY_RATIO 30

_Static_assert(PAUSE_SCORE_MAX_US < PROBLEM_SCORE_US, "one pause is no problem");

static uint64_t at_most(uint64_t value, uint64_t limit)
{
    return value < limit ? value : limit;
}

void gb_check_pause(gb_problems *problems, gb_pauses *pauses, gb_time_us from, gb_time_us until)
{
    GB_ASSERT(pauses->ended_at <= from && from < until);
    pauses->score_us -= at_most((from - pauses->ended_at) / RECOVERY_RATIO, pauses->score_us);
    if (pauses->score_us == 0) {
        *pauses = (gb_pauses){.began_at = from};
    }
    uint64_t added = at_most(until - from, PAUSE_SCORE_MAX_US);
    pauses->score_us = at_most(pauses->score_us + added, SCORE_MAX_US);
    pauses->count++;
    pauses->total_us += until - from;
    pauses->ended_at = until;
    if (pauses->score_us < PROBLEM_SCORE_US) {
        return;
    }
    char detail[128];
    (void)snprintf(detail, sizeof detail, "%" PRIu64 " pauses took %" PRIu64 " of %" PRIu64 " s",
                   pauses->count, pauses->total_us / SECOND_US,
                   (until - pauses->began_at) / SECOND_US);
    gb_problems_observe(problems, GB_PROBLEM_REPEATED_PAUSES, "", detail);
}
