/* SPDX-License-Identifier: Apache-2.0 */
/* health.c: reads the built-in failure detector, or what the host has reported of its own. */
#include "monitor/metrics/health.h"

#include "detector/readings.h"
#include "platform/alloc.h"

#include <string.h>

#define PHI_MAX 1e6

/* One allocation: the links, then their names. */
typedef struct gb_health_report {
    gb_bridge_detector_work work;
    size_t count;
    gb_bridge_link links[];
} gb_health_report;

void gb_health_init(gb_health *health, const gb_allocator *allocator)
{
    *health = (gb_health){.allocator = allocator};
    (void)pthread_mutex_init(&health->mutex, NULL);
}

void gb_health_deinit(gb_health *health)
{
    gb_free(health->allocator, health->report);
    (void)pthread_mutex_destroy(&health->mutex);
}

/* A custom detector may report any number. NaN counts as the maximum. */
static uint32_t thousandths(double phi)
{
    double bounded = phi < 0 ? 0 : phi < PHI_MAX ? phi : PHI_MAX;
    return (uint32_t)(bounded * 2000 + 1) / 2;
}

gb_link_health gb_health_of_link(gb_health *health, gb_slice name)
{
    gb_bridge_link link = {0};
    if (health->detector != NULL) {
        (void)gb_detector_read_link(health->detector, name, &link.phi, &link.round_trip_us);
    } else {
        (void)pthread_mutex_lock(&health->mutex);
        for (size_t i = 0; health->report != NULL && i < health->report->count; i++) {
            if (gb_slice_equal(health->report->links[i].peer, name)) {
                link = health->report->links[i];
                break;
            }
        }
        (void)pthread_mutex_unlock(&health->mutex);
    }
    return (gb_link_health){.phi_milli = thousandths(link.phi),
                            .round_trip_us = link.round_trip_us};
}

gb_bridge_detector_work gb_health_of_detector(gb_health *health)
{
    if (health->detector != NULL) {
        const gb_detector_counts *counts = gb_detector_read_counts(health->detector);
        return (gb_bridge_detector_work){.checks = counts->checks,
                                         .probes = counts->probes,
                                         .probes_through_others = counts->probes_through_others,
                                         .probes_answered = counts->probes_answered,
                                         .accusations = counts->accusations,
                                         .retractions = counts->retractions,
                                         .suspicions = counts->suspicions,
                                         .deaths = counts->deaths,
                                         .revivals = counts->revivals,
                                         .pauses = counts->pauses,
                                         .paused_us = counts->paused_us};
    }
    gb_bridge_detector_work work = {0};
    (void)pthread_mutex_lock(&health->mutex);
    if (health->report != NULL) {
        work = health->report->work;
    }
    (void)pthread_mutex_unlock(&health->mutex);
    return work;
}

gb_err gb_health_put(gb_health *health, const gb_bridge_detector_work *work,
                     const gb_bridge_link *links, size_t count)
{
    size_t size = sizeof(gb_health_report);
    for (size_t i = 0; i < count; i++) {
        size += sizeof *links + links[i].peer.len;
    }
    gb_health_report *report = gb_alloc_zeroed(health->allocator, size);
    if (report == NULL) {
        return GB_ENOMEM;
    }
    report->work = *work;
    report->count = count;
    uint8_t *name = (uint8_t *)(report->links + count);
    for (size_t i = 0; i < count; i++) {
        report->links[i] = links[i];
        report->links[i].peer.base = name;
        if (links[i].peer.len > 0) {
            memcpy(name, links[i].peer.base, links[i].peer.len);
        }
        name += links[i].peer.len;
    }
    (void)pthread_mutex_lock(&health->mutex);
    gb_health_report *before = health->report;
    health->report = report;
    (void)pthread_mutex_unlock(&health->mutex);
    gb_free(health->allocator, before);
    return GB_OK;
}
