/* SPDX-License-Identifier: Apache-2.0 */
/* readings.h: what the built-in detector tells monitoring. Reading changes nothing. */
#ifndef GB_DETECTOR_READINGS_H
#define GB_DETECTOR_READINGS_H

#include <goferbroke/detector.h>

/* The fields mean the same as those of DetectorStatistics in Swift. */
typedef struct gb_detector_counts {
    uint64_t checks;
    uint64_t probes;
    uint64_t probes_through_others;
    uint64_t probes_answered;
    uint64_t accusations;
    uint64_t retractions;
    uint64_t suspicions;
    uint64_t deaths;
    uint64_t revivals;
    uint64_t pauses;
    uint64_t paused_us;
} gb_detector_counts;

const gb_detector_counts *gb_detector_read_counts(const gb_detector *detector);
/* A member's phi as of the latest event, and the last round trip of its link (0: not measured).
 * Returns false if the detector knows no link to it. */
bool gb_detector_read_link(const gb_detector *detector, gb_slice name, double *phi,
                           uint64_t *round_trip_us);

#endif
