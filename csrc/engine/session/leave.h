/* SPDX-License-Identifier: Apache-2.0 */
/* leave.h: leaving the cluster and waiting for acknowledgements. */
#ifndef GB_ENGINE_SESSION_LEAVE_H
#define GB_ENGINE_SESSION_LEAVE_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

void join_leave_check(gb_engine *e);
/* Ask for acknowledgement on each link that was told of the leave. */
void join_leave_ping(gb_engine *e, gb_link *link);

#endif
