/* SPDX-License-Identifier: Apache-2.0 */
/* families.h: the names, help texts and values of a node's metrics.
 *
 * docs/reference/METRICS.md lists every metric, and a test compares that list with a scrape. */
#ifndef GB_TRANSPORT_METRICS_FAMILIES_H
#define GB_TRANSPORT_METRICS_FAMILIES_H

#include <goferbroke/shared.h>

#include "engine/core/dial_reason.h"
#include "engine/driver.h"
#include "platform/buf.h"
#include "monitor/metrics/disk.h"
#include "monitor/metrics/exposition.h"
#include "monitor/metrics/health.h"
#include "monitor/metrics/instances.h"

typedef struct gb_peer_reading {
    gb_link_health health;
    size_t name_size;
    uint8_t name[GB_NAME_SIZE_MAX];
} gb_peer_reading;

/* What only the loop's thread can read. */
typedef struct gb_loop_readings {
    gb_counts counts;
    gb_handler_counts handlers;
    gb_emit_stats emits;
    gb_bridge_detector_work detector;
    gb_shared_stats shared;
    uint64_t dials[DIAL_REASON_COUNT];
    uint64_t duplicate_bytes;
    uint64_t own_size_total;
    uint64_t own_size;
    uint64_t own_size_max;
    size_t peer_count;
    gb_peer_reading peers[GB_HEALTH_LINKS_MAX];
} gb_loop_readings;

/* Everything that one scrape reports. */
typedef struct gb_readings {
    gb_slice name;
    gb_slice cluster;
    bool is_responsive;
    bool is_serving;
    bool has_storage;
    gb_buf problems;  /* filled by gb_readings_count_problem */
    gb_buf instances; /* filled by gb_count_instance */
    gb_engine_stats stats;
    gb_network_status network;
    gb_security_status security;
    gb_revocation_status revocations;
    gb_disk_usage disk;
    gb_loop_readings loop;
} gb_readings;

/* Adds `count` to the series of this code and severity, which it creates if needed. A failure
 * stays in `readings->problems.err`. */
void gb_readings_count_problem(gb_readings *readings, const gb_problem *problem, uint64_t count);

void gb_expose_readings(gb_exposition *text, const gb_readings *readings);

#endif
