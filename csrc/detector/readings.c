/* SPDX-License-Identifier: Apache-2.0 */
/* readings.c: what the built-in detector tells monitoring. */
#include "detector/readings.h"

#include "detector/state.h"

const gb_detector_counts *gb_detector_read_counts(const gb_detector *d)
{
    return &d->counts;
}

bool gb_detector_read_link(const gb_detector *d, gb_slice name, double *phi,
                           uint64_t *round_trip_us)
{
    const gb_fd_member *m = gb_fd_find(d, name);
    if (m == NULL || !gb_fd_is_linked(m)) {
        return false;
    }
    *phi = gb_phi_value(&m->link.phi, d->now - m->link.silent_since, d->options.acceptable_pause_us,
                        d->options.deviation_min_us);
    *round_trip_us = m->link.round_trip_us;
    return true;
}
