/* SPDX-License-Identifier: Apache-2.0 */
/* records.h: reacting to changed records of the cluster map. */
#ifndef GB_ENGINE_MEMBERSHIP_RECORDS_H
#define GB_ENGINE_MEMBERSHIP_RECORDS_H

#include <goferbroke/engine.h>

#include "codec/cluster_ids.h"
#include "engine/core/base.h"
#include "state/map.h"

/* The map's on_change. */
void peer_on_change(void *user, const gb_participant *participant, gb_lane lane,
                    const gb_record *before, const gb_record *after);

/* Call before merging a member's ids. A node that restored other ids without values gives them up,
 * because they would let its former cluster into this one. */
void gb_records_abandon_ids(gb_engine *e, const gb_cluster_ids *theirs);

#endif
