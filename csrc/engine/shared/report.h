/* SPDX-License-Identifier: Apache-2.0 */
/* report.h: tells other nodes which writes this process has replaced, and which of its own have
 * lost.
 *
 * A lane keeps only a key's newest record, so other nodes may never see the replaced write. They
 * must still know it, in case it returns from a data directory after the key is deleted. */
#ifndef GB_ENGINE_SHARED_REPORT_H
#define GB_ENGINE_SHARED_REPORT_H

#include "engine/core/base.h"
#include "engine/shared/summary.h"

/* One summary, which is rewritten until it has grown too large for that. */
typedef struct gb_report {
    gb_summary summary;
    gb_write_id first_id;   /* of the first edition; number 0: there is none yet */
    gb_time_us due_at;      /* of the next edition; GB_NO_TIME: nothing was added */
    gb_write_id last_loser; /* the last one added; only while an edition is due */
} gb_report;

void gb_report_init(gb_report *report, const gb_allocator *allocator);
void gb_report_deinit(gb_report *report);
/* Begins an empty report. What was published stays. */
void gb_report_restart(gb_report *report);
/* One of the two must be an own write. */
void gb_report_add(gb_engine *e, gb_write_id loser, gb_write_id winner);
/* Publishes what was added. If that fails, purge.c shares it later. */
void gb_report_publish(gb_engine *e);
/* The same, but only if it is due. Returns when it will be. */
gb_time_us gb_report_work(gb_engine *e);
/* When the report of this own, losing record is due, or GB_NO_TIME if it does not wait. */
gb_time_us gb_report_due_for(const gb_engine *e, const gb_record *record);
/* Whether a valid record of a shared value's table is a report. */
bool gb_record_is_report(const gb_record *record);

#endif
