/* SPDX-License-Identifier: Apache-2.0 */
/* report.c: see report.h. */
#include "engine/shared/report.h"

#include "engine/shared/values.h"

/* Each write sends the report again, so it must stay small. */
#define REPORT_RANGES_MAX 32u
/* A report that has grown to this does not wait. */
#define WAITING_RANGES_MAX ((size_t)2 * REPORT_RANGES_MAX)

void gb_report_init(gb_report *report, const gb_allocator *allocator)
{
    *report = (gb_report){.due_at = GB_NO_TIME};
    gb_summary_init(&report->summary, GB_SUMMARY_REPORT, allocator);
}

void gb_report_deinit(gb_report *report)
{
    gb_summary_deinit(&report->summary);
}

void gb_report_restart(gb_report *report)
{
    const gb_allocator *allocator = report->summary.obsolete.allocator;
    gb_report_deinit(report);
    gb_report_init(report, allocator);
}

static size_t count_ranges(const gb_report *report)
{
    return gb_id_set_count(&report->summary.obsolete) + gb_id_set_count(&report->summary.needed);
}

/* The winner's writer reports at once, because it may be the only node that knows the loser. The
 * loser's writer usually only repeats that report, so it waits for its next write. The wait is
 * shorter than a turn of purge.c, whose full summary would otherwise name a concurrent loser. */
void gb_report_add(gb_engine *e, gb_write_id loser, gb_write_id winner)
{
    gb_report *report = &gb_values_of(e)->report;
    gb_id_set_add(&report->summary.obsolete, loser);
    gb_id_set_add(&report->summary.needed, winner);
    bool may_wait = !gb_values_is_own(e, winner) && count_ranges(report) < WAITING_RANGES_MAX;
    gb_time_us at = may_wait ? e->now + e->settings.heartbeat_interval_us : e->now;
    report->due_at = earlier(report->due_at, at);
    report->last_loser = loser;
}

void gb_report_publish(gb_engine *e)
{
    gb_report *report = &gb_values_of(e)->report;
    if (report->due_at == GB_NO_TIME) {
        return;
    }
    /* Each edition of the report gets a new id. A full summary names the summaries that it replaces
     * by id, and must not replace an edition that its writer has not seen. */
    const gb_write_id id = gb_values_next_id(e);
    if (report->first_id.number == 0 || report->first_id.process != id.process) {
        report->first_id = id;
    }
    report->due_at = GB_NO_TIME;
    gb_summary_normalize(&report->summary);
    gb_err err = gb_values_write_summary(e, &report->summary, report->first_id);
    gb_id_set_add(&report->summary.obsolete, id);
    if (err != GB_OK || count_ranges(report) > REPORT_RANGES_MAX) {
        gb_report_restart(report);
    }
}

gb_time_us gb_report_work(gb_engine *e)
{
    const gb_report *report = &gb_values_of(e)->report;
    if (e->now >= report->due_at) {
        gb_report_publish(e);
    }
    return report->due_at;
}

gb_time_us gb_report_due_for(const gb_engine *e, const gb_record *record)
{
    const gb_report *report = &gb_values_of(e)->report;
    bool is_waiting = e->now < report->due_at && gb_write_is_valid(record) &&
                      gb_write_id_equal(gb_write_view(record).id, report->last_loser);
    return is_waiting ? report->due_at : GB_NO_TIME;
}

bool gb_record_is_report(const gb_record *record)
{
    if (record->group_size != GB_SHARED_PREFIX_SIZE) {
        return false;
    }
    const gb_write write = gb_write_view(record);
    return write.type == GB_WRITE_SUMMARY && gb_summary_kind_of(write.value) == GB_SUMMARY_REPORT;
}
