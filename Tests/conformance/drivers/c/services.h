/* SPDX-License-Identifier: Apache-2.0 */
/* services.h: the C driver's commands for the service catalog. */
#ifndef DRIVER_SERVICES_H
#define DRIVER_SERVICES_H

#include <goferbroke/goferbroke.h>

gb_err perform_service(gb_node *node, unsigned long command, gb_slice verb, char **word,
                       gb_err_info *info);
/* Prints the watched service, if it has changed. An empty `changed` means any service. */
void report_instances(gb_node *node, gb_slice changed);

#endif
