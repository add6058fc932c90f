/* SPDX-License-Identifier: Apache-2.0 */
/* instances.h: the metric of the cluster's service instances. */
#ifndef GB_MONITOR_METRICS_INSTANCES_H
#define GB_MONITOR_METRICS_INSTANCES_H

#include <goferbroke/services.h>

#include "monitor/metrics/exposition.h"
#include "platform/buf.h"

/* A visitor for the catalog's list. `counts` is a gb_buf, in whose `err` a failure stays. */
bool gb_count_instance(void *counts, const gb_instance *instance);
/* Writes nothing in a cluster without services. */
void gb_expose_instances(gb_exposition *text, const gb_buf *counts);

#endif
