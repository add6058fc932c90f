/* SPDX-License-Identifier: Apache-2.0 */
/* phi.h: phi accrual over the intervals between the heartbeats of one link. */
#ifndef GB_DETECTOR_PHI_H
#define GB_DETECTOR_PHI_H

#include <stdbool.h>
#include <stdint.h>

/* A moving mean and variance, in microseconds. */
typedef struct gb_phi {
    double mean;
    double variance;
    uint32_t count;
} gb_phi;

/* Starts from the configured interval, which real samples soon outweigh. */
void gb_phi_init(gb_phi *phi, uint64_t interval_us);
void gb_phi_record(gb_phi *phi, uint64_t interval_us);
/* The square of the number of standard deviations at which phi is `threshold` (1 to 100). */
double gb_phi_limit(double threshold);
/* Whether phi has passed the threshold that `limit` was made from. */
bool gb_phi_is_over(const gb_phi *phi, double limit, uint64_t silence_us, uint64_t pause_us,
                    uint64_t deviation_min_us);
/* Phi itself, for monitoring. It passes a threshold when gb_phi_is_over does. */
double gb_phi_value(const gb_phi *phi, uint64_t silence_us, uint64_t pause_us,
                    uint64_t deviation_min_us);

#endif
