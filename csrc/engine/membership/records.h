/* SPDX-License-Identifier: Apache-2.0 */
/* records.h: reacting to changed records of the cluster map. */
#ifndef GB_ENGINE_MEMBERSHIP_RECORDS_H
#define GB_ENGINE_MEMBERSHIP_RECORDS_H

#include <goferbroke/engine.h>

#include "engine/core/base.h"
#include "state/map.h"

/* The map's on_change. */
void peer_on_change(void *user, const gb_participant *participant, gb_lane lane,
                    const gb_record *before, const gb_record *after);

#endif
