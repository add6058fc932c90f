/* SPDX-License-Identifier: Apache-2.0 */
/* phi.c: phi accrual without libm. The threshold is converted to standard deviations once, and
 * squares are compared. */
#include "detector/phi.h"

#include <stddef.h>

/* A new sample has at least the inverse of this as its weight. */
#define SAMPLES_MAX 100

void gb_phi_init(gb_phi *phi, uint64_t interval_us)
{
    double mean = (double)interval_us;
    *phi = (gb_phi){.mean = mean, .variance = mean * mean / 64, .count = 2};
}

void gb_phi_record(gb_phi *phi, uint64_t interval_us)
{
    phi->count += phi->count < SAMPLES_MAX ? 1 : 0;
    double weight = 1.0 / phi->count;
    double distance = (double)interval_us - phi->mean;
    phi->mean += weight * distance;
    phi->variance = (1 - weight) * (phi->variance + weight * distance * distance);
}

/* The normal distribution's tail beyond z is 10^-phi. Between rows, z squared is close to linear in
 * phi. */
static const struct {
    double phi, z;
} rows[] = {{0, -3.3},    {0.01, -2},   {0.075, -1},  {0.160, -0.5}, {0.301, 0},
            {0.511, 0.5}, {1, 1.2816},  {2, 2.3263},  {4, 3.7190},   {8, 5.6120},
            {16, 8.2221}, {32, 11.856}, {100, 21.273}};
#define ROW_COUNT (sizeof rows / sizeof *rows)

static double signed_square(double x)
{
    return x < 0 ? -x * x : x * x;
}

static double variance_of(const gb_phi *phi, uint64_t deviation_min_us)
{
    double least = (double)deviation_min_us * (double)deviation_min_us;
    return phi->variance > least ? phi->variance : least;
}

double gb_phi_limit(double threshold)
{
    size_t i = 1;
    while (i + 1 < ROW_COUNT && rows[i].phi < threshold) {
        i++;
    }
    double low = signed_square(rows[i - 1].z);
    double high = signed_square(rows[i].z);
    return low + (high - low) * (threshold - rows[i - 1].phi) / (rows[i].phi - rows[i - 1].phi);
}

bool gb_phi_is_over(const gb_phi *phi, double limit, uint64_t silence_us, uint64_t pause_us,
                    uint64_t deviation_min_us)
{
    double late = (double)silence_us - (double)pause_us - phi->mean;
    return late > 0 && late * late > limit * variance_of(phi, deviation_min_us);
}

double gb_phi_value(const gb_phi *phi, uint64_t silence_us, uint64_t pause_us,
                    uint64_t deviation_min_us)
{
    double late = (double)silence_us - (double)pause_us - phi->mean;
    double square = signed_square(late) / variance_of(phi, deviation_min_us);
    size_t i = 1;
    while (i + 1 < ROW_COUNT && signed_square(rows[i].z) < square) {
        i++;
    }
    double low = signed_square(rows[i - 1].z);
    double high = signed_square(rows[i].z);
    double value =
        rows[i - 1].phi + (rows[i].phi - rows[i - 1].phi) * (square - low) / (high - low);
    return value > 0 ? value : 0;
}
