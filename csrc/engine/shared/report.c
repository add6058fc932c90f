/* SPDX-License-Identifier: Apache-2.0 */
/* report.c: see report.h. */
#include "engine/shared/report.h"

#include "engine/shared/values.h"

/* Each write sends the report again, so it must stay small. */
#define REPORT_RANGES_MAX 32u

void gb_report_init(gb_report *report, const gb_allocator *allocator)
{
    *report = (gb_report){0};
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

void gb_report_add(gb_report *report, gb_write_id replaced, gb_write_id replacement)
{
    gb_id_set_add(&report->summary.obsolete, replaced);
    gb_id_set_add(&report->summary.needed, replacement);
    report->is_changed = true;
}

void gb_report_publish(gb_engine *e)
{
    gb_report *report = &gb_values_of(e)->report;
    if (!report->is_changed) {
        return;
    }
    /* Each edition of the report gets a new id. A full summary names the summaries that it replaces
     * by id, and must not replace an edition that its writer has not seen. */
    const gb_write_id id = gb_values_next_id(e);
    if (report->first_id.number == 0 || report->first_id.process != id.process) {
        report->first_id = id;
    }
    report->is_changed = false;
    gb_summary_normalize(&report->summary);
    gb_err err = gb_values_write_summary(e, &report->summary, report->first_id);
    gb_id_set_add(&report->summary.obsolete, id);
    size_t range_count =
        gb_id_set_count(&report->summary.obsolete) + gb_id_set_count(&report->summary.needed);
    if (err != GB_OK || range_count > REPORT_RANGES_MAX) {
        gb_report_restart(report);
    }
}
