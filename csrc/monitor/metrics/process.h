/* SPDX-License-Identifier: Apache-2.0 */
/* process.h: the standard process metrics of Prometheus' client libraries. */
#ifndef GB_TRANSPORT_METRICS_PROCESS_H
#define GB_TRANSPORT_METRICS_PROCESS_H

#include "monitor/metrics/exposition.h"

/* Leaves out what /proc does not provide, which is everything on systems other than Linux. */
void gb_expose_process(gb_exposition *text);

#endif
