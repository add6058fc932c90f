/* SPDX-License-Identifier: Apache-2.0 */
/* counts.c: counts a node's own calls and exchanges. */
#include "monitor/metrics/counts.h"

static const gb_bucket buckets[GB_BUCKET_COUNT] = {
    {250, "0.00025"}, {1000, "0.001"},  {5000, "0.005"},    {25000, "0.025"},     {100000, "0.1"},
    {500000, "0.5"},  {2500000, "2.5"}, {10000000, "10.0"}, {UINT64_MAX, "+Inf"},
};

gb_bucket gb_histogram_bucket(size_t index)
{
    return buckets[index];
}

void gb_histogram_record(gb_histogram *histogram, uint64_t duration_us)
{
    size_t i = 0;
    while (i + 1 < GB_BUCKET_COUNT && duration_us > buckets[i].limit_us) {
        i++;
    }
    histogram->counts[i]++;
    histogram->sum_us += duration_us;
}

void gb_counts_start_call(gb_counts *counts, uint8_t kind)
{
    counts->started[kind]++;
    counts->open++;
}

void gb_counts_end_call(gb_counts *counts, const gb_event *event)
{
    counts->open--;
    if (event->code == GB_ECANCELLED) {
        return;
    }
    counts->failed[event->reason] += event->code != GB_OK ? 1 : 0;
    if (event->reason == GB_CALL_REQUEST) {
        gb_histogram_record(&counts->requests, event->duration_us);
    }
}
