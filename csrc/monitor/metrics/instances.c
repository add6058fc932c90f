/* SPDX-License-Identifier: Apache-2.0 */
/* instances.c: see instances.h. */
#include "monitor/metrics/instances.h"

#include <string.h>

#define INSTANCE_SERIES_MAX 1024

typedef struct service_row {
    uint32_t counts[GB_HEALTH_UNREACHABLE + 1];
    char name[GB_SERVICE_NAME_SIZE_MAX + 1];
} service_row;

bool gb_count_instance(void *counts, const gb_instance *instance)
{
    gb_buf *rows = counts;
    service_row row = {0};
    if (rows->len > 0) {
        memcpy(&row, rows->base + rows->len - sizeof row, sizeof row);
    }
    if (gb_slice_equal(gb_slice_from_str(row.name), instance->service)) {
        gb_buf_truncate(rows, rows->len - sizeof row);
    } else {
        row = (service_row){0};
        memcpy(row.name, instance->service.base, instance->service.len);
    }
    row.counts[instance->health]++;
    gb_buf_append(rows, &row, sizeof row);
    return rows->err == GB_OK && rows->len <= INSTANCE_SERIES_MAX * sizeof row;
}

/* The bound cuts off the end, so the series are written in this order. */
enum { SERIES_FOR_ALERTS, SERIES_NOT_ZERO, SERIES_ZERO, SERIES_RARE_ZERO };

static int rank_of_series(uint8_t health, uint32_t count)
{
    if (count > 0 || health == GB_HEALTH_HEALTHY) {
        return gb_health_is_offered(health) ? SERIES_FOR_ALERTS : SERIES_NOT_ZERO;
    }
    bool is_rare = health == GB_HEALTH_WARNING || health == GB_HEALTH_UNREACHABLE;
    return is_rare ? SERIES_RARE_ZERO : SERIES_ZERO;
}

void gb_expose_instances(gb_exposition *text, const gb_buf *counts)
{
    if (counts->len > 0) {
        gb_expose_family(text, "service_instances", "gauge",
                         "Instances in the cluster, by service and health.");
    }
    size_t room = INSTANCE_SERIES_MAX;
    service_row row;
    for (int rank = SERIES_FOR_ALERTS; rank <= SERIES_RARE_ZERO; rank++) {
        for (size_t at = 0; at < counts->len; at += sizeof row) {
            memcpy(&row, counts->base + at, sizeof row);
            /* Backwards, because a healthy zero without its warning count would raise an alert. */
            for (uint8_t health = GB_HEALTH_UNREACHABLE + 1; room > 0 && health-- > 0;) {
                if (rank_of_series(health, row.counts[health]) == rank) {
                    gb_expose_label(text, "health", gb_slice_from_str(gb_health_name(health)));
                    gb_expose_labelled(text, "service", row.name, row.counts[health]);
                    room--;
                }
            }
        }
    }
}
