/* SPDX-License-Identifier: Apache-2.0 */
/* detector.h: the built-in failure detector. docs/design/FAILURE-DETECTION.md describes its rules.
 *
 * A node runs it by itself if gb_node_options.detector is set, as gb_node_start does. The functions
 * here are for hosts that drive an engine, such as a simulator. The detector is pure: events go in,
 * actions come out, and the time comes with the events. It is not thread-safe. */
#ifndef GOFERBROKE_DETECTOR_H
#define GOFERBROKE_DETECTOR_H

#include <goferbroke/engine.h>

#ifdef __cplusplus
extern "C" {
#endif

/* gb_detector_options.flags: a reset link and a refused dial are not taken as proof of a crash. */
#define GB_DETECTOR_NO_FAST_CRASH 0x01u
/* gb_detector_options.flags: the zero in that field is meant, and is not its default. */
#define GB_DETECTOR_NO_PAUSE 0x02u   /* acceptable_pause_us */
#define GB_DETECTOR_NO_HELPERS 0x04u /* helper_count */

/* The comments name the equivalent keys in docs/reference/CONFIGURATION.md, which has their ranges.
 * Zero in a field means its default. May grow at the end; see goferbroke.h. */
typedef struct gb_detector_options {
    size_t size;                  /* sizeof(gb_detector_options) */
    double phi_threshold;         /* PhiThreshold; default 8 */
    uint64_t deviation_min_us;    /* PhiMinimumDeviation; default 50 ms */
    uint64_t acceptable_pause_us; /* PhiAcceptablePause; default 1 s */
    uint64_t suspicion_min_us;    /* SuspicionTime; default 2 s */
    uint64_t suspicion_max_us;    /* NodeFaultyAfter; default 10 s, and at least the minimum */
    uint32_t helper_count;        /* FailureKNodesToProbe; default 3 */
    uint32_t flags;               /* GB_DETECTOR_… */
} gb_detector_options;

typedef struct gb_detector gb_detector;

/* `options` may be NULL. `settings` are those of the engine, in which zeros mean defaults too. Both
 * are copied. `allocator` is borrowed for the detector's life; NULL: malloc. `info` may be NULL.
 * Errors: GB_EINVAL (`info` names the option), GB_ENOMEM. On error `out` is unchanged. */
GB_EXTERN gb_err gb_detector_open(const gb_detector_options *options,
                                  const gb_engine_settings *settings, const gb_allocator *allocator,
                                  gb_detector **out, gb_err_info *info);
/* NULL is allowed. */
GB_EXTERN void gb_detector_close(gb_detector *detector);
/* Call this after gb_engine_configure, with the same settings. */
GB_EXTERN void gb_detector_configure(gb_detector *detector, const gb_engine_settings *settings);
/* For an engine that keeps the cluster configuration (cluster_config.h): call this after each
 * GB_EVENT_CONFIG, and in place of gb_detector_configure. The cluster's entries replace the options
 * that the detector was opened with. */
GB_EXTERN void gb_detector_follow_config(gb_detector *detector, const gb_engine *engine);
/* Give it every event of an engine that was opened with has_detector, in order. */
GB_EXTERN void gb_detector_handle(gb_detector *detector, const gb_event *event);
/* Returns true, once, after a member was lost for lack of memory or GB_EVENT_LAGGED came. Then give
 * it a GB_EVENT_MEMBER for each member of the engine. */
GB_EXTERN bool gb_detector_needs_members(gb_detector *detector);
/* The next action for gb_engine_act; false if there is none. Take all of them after each batch of
 * events, and pass on every kind: GB_ACT_TICK, which names no member, sets the rate of ticks.
 * Slices are lent until the next call of any function here. */
GB_EXTERN bool gb_detector_action_next(gb_detector *detector, gb_action *out);

#ifdef __cplusplus
}
#endif

#endif
