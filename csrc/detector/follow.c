/* SPDX-License-Identifier: Apache-2.0 */
/* follow.c: applies the cluster configuration to the detector's options. */
#include <goferbroke/cluster_config.h>

#include "detector/phi.h"
#include "detector/state.h"

static uint64_t entry_or(const gb_engine *engine, const char *key, uint64_t given)
{
    double value;
    return gb_engine_config_number(engine, key, &value) ? (uint64_t)value : given;
}

void gb_detector_follow_config(gb_detector *d, const gb_engine *engine)
{
    gb_detector_options o = d->given;
    (void)gb_engine_config_number(engine, "Cluster.PhiThreshold", &o.phi_threshold);
    o.deviation_min_us = entry_or(engine, "Cluster.PhiMinimumDeviation", o.deviation_min_us);
    o.acceptable_pause_us = entry_or(engine, "Cluster.PhiAcceptablePause", o.acceptable_pause_us);
    o.helper_count = (uint32_t)entry_or(engine, "Cluster.FailureKNodesToProbe", o.helper_count);
    o.suspicion_min_us = entry_or(engine, "Cluster.SuspicionTime", o.suspicion_min_us);
    o.suspicion_max_us = entry_or(engine, "Cluster.NodeFaultyAfter", o.suspicion_max_us);
    if (o.suspicion_max_us < o.suspicion_min_us) {
        o.suspicion_max_us = o.suspicion_min_us;
    }
    uint64_t is_fast = (o.flags & GB_DETECTOR_NO_FAST_CRASH) == 0 ? 1 : 0;
    o.flags &= ~GB_DETECTOR_NO_FAST_CRASH;
    o.flags |= entry_or(engine, "Cluster.FastCrashDetection", is_fast) != 0
                   ? 0
                   : GB_DETECTOR_NO_FAST_CRASH;
    d->options = o;
    d->phi_limit = gb_phi_limit(o.phi_threshold);

    gb_engine_settings settings;
    gb_engine_read_settings(engine, &settings);
    gb_detector_configure(d, &settings);
}
