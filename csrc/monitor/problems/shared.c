/* SPDX-License-Identifier: Apache-2.0 */
/* shared.c: problems of shared values. */
#include "monitor/problems/conditions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static bool check_clock(gb_problems *problems, const gb_shared_stats *stats)
{
    if (stats->clock_lead_us == 0) {
        gb_problems_resolve(problems, GB_PROBLEM_SHARED_CLOCK_SKEW, "");
        return false;
    }
    char detail[sizeof stats->clock_writer + 96];
    (void)snprintf(detail, sizeof detail,
                   "the latest write of member %s is %" PRIu64 " s ahead of this node's clock",
                   stats->clock_writer, stats->clock_lead_us / 1000000);
    gb_problems_observe(problems, GB_PROBLEM_SHARED_CLOCK_SKEW, "", detail);
    return true;
}

bool gb_check_shared(gb_problems *problems, const gb_shared_stats *stats)
{
    bool has_many = gb_check_use(problems, GB_PROBLEM_SHARED_NEAR_LIMIT, stats->key_count,
                                 stats->key_count_max, "keys; Cluster.MaxSharedKeys");
    bool is_large = gb_check_use(problems, GB_PROBLEM_SHARED_NEAR_LIMIT, stats->bytes,
                                 stats->bytes_max, "bytes; Cluster.MaxSharedSize");
    return check_clock(problems, stats) || has_many || is_large;
}

bool gb_check_shared_room(gb_problems *problems, uint32_t entry_count, uint32_t published_count,
                          uint32_t limit)
{
    bool has_many_entries = gb_check_use(problems, GB_PROBLEM_SHARED_NEAR_ENTRY_LIMIT, entry_count,
                                         limit, "values and deletions");
    bool has_published_many =
        gb_check_use(problems, GB_PROBLEM_SHARED_NEAR_RATE_LIMIT, published_count, limit,
                     "keys within Cluster.TombstoneGrace");
    return has_many_entries || has_published_many;
}

static const char *values_noun(uint64_t count)
{
    return count == 1 ? "value" : "values";
}

bool gb_check_shared_doubts(gb_problems *problems, uint32_t outdated_count, uint64_t clock_error_us)
{
    char detail[64];
    if (clock_error_us != 0) {
        (void)snprintf(detail, sizeof detail, "by at least %" PRIu64 " s",
                       clock_error_us / 1000000);
        gb_problems_observe(problems, GB_PROBLEM_STORED_EXPIRY_EARLY, "expiry", detail);
    }
    if (outdated_count == 0) {
        gb_problems_resolve(problems, GB_PROBLEM_SHARED_VALUES_OUTDATED, "");
        return false;
    }
    (void)snprintf(detail, sizeof detail, "%" PRIu32 " %s", outdated_count,
                   values_noun(outdated_count));
    gb_problems_observe(problems, GB_PROBLEM_SHARED_VALUES_OUTDATED, "", detail);
    return true;
}

bool gb_check_shared_floor(gb_problems *problems, uint64_t lead_us)
{
    if (lead_us == 0) {
        gb_problems_resolve(problems, GB_PROBLEM_SHARED_FLOOR_AHEAD, "floor");
        return false;
    }
    char detail[32];
    (void)snprintf(detail, sizeof detail, "by %" PRIu64 " min", lead_us / 60000000);
    gb_problems_observe(problems, GB_PROBLEM_SHARED_FLOOR_AHEAD, "floor", detail);
    return true;
}

void gb_report_revived(gb_problems *problems, uint64_t count)
{
    char detail[32];
    (void)snprintf(detail, sizeof detail, "%" PRIu64 " %s", count, values_noun(count));
    gb_problems_observe(problems, GB_PROBLEM_SHARED_VALUES_REVIVED, "", detail);
}

static void describe_saving(const gb_drop_report *report, const char *directory, char *out,
                            size_t size)
{
    if (directory == NULL) {
        (void)snprintf(out, size, "not saved, because this node has no data directory");
    } else if (report->status != 0) {
        (void)snprintf(out, size, "cannot save to %s/" GB_DROPPED_FOLDER ": %s", directory,
                       uv_strerror(report->status));
    } else if (report->saved_count < report->count) {
        (void)snprintf(out, size,
                       "there was room for only %zu, saved in %s/" GB_DROPPED_FOLDER "/%s",
                       report->saved_count, directory, report->name);
    } else {
        (void)snprintf(out, size, "saved in %s/" GB_DROPPED_FOLDER "/%s", directory, report->name);
    }
}

void gb_report_dropped(gb_problems *problems, const gb_drop_report *report, const char *directory)
{
    char detail[GB_PROBLEM_TEXT_MAX];
    (void)snprintf(detail, sizeof detail, "%zu %s; ", report->count, values_noun(report->count));
    size_t used = strlen(detail);
    describe_saving(report, directory, detail + used, sizeof detail - used);
    gb_problems_note(problems, GB_PROBLEM_SHARED_VALUES_DROPPED, detail);
}
