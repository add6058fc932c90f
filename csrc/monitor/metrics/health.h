/* SPDX-License-Identifier: Apache-2.0 */
/* health.h: what a node's failure detector knows, for metrics and diagnostics.
 *
 * It comes from the built-in detector, or else from the host's latest gb_bridge_report_health, so
 * the loop never waits for a detector of the host. Without either, everything reads as zero. */
#ifndef GB_TRANSPORT_METRICS_HEALTH_H
#define GB_TRANSPORT_METRICS_HEALTH_H

#include <goferbroke_bridge.h>

#include <pthread.h>

/* Metrics and reports list at most this many links. */
#define GB_HEALTH_LINKS_MAX 64

typedef struct gb_link_health {
    uint32_t phi_milli;     /* phi in thousandths; phi is at most 1e6 */
    uint64_t round_trip_us; /* 0: not measured */
} gb_link_health;

/* Each node has one, as node->health. */
typedef struct gb_health {
    const gb_allocator *allocator;
    const gb_detector *detector; /* the built-in one, or NULL; borrowed */
    pthread_mutex_t mutex;       /* for `report`; never held while allocating or waiting */
    struct gb_health_report *report;
} gb_health;

void gb_health_init(gb_health *health, const gb_allocator *allocator);
void gb_health_deinit(gb_health *health);

/* Loop thread. All zero if the detector knows no link to this member. */
gb_link_health gb_health_of_link(gb_health *health, gb_slice name);
/* Loop thread. The built-in detector has no local health, so that is 0. */
gb_bridge_detector_work gb_health_of_detector(gb_health *health);

/* Any thread. Copies its arguments. Errors: GB_ENOMEM (the previous report stays). */
gb_err gb_health_put(gb_health *health, const gb_bridge_detector_work *work,
                     const gb_bridge_link *links, size_t count);

#endif
