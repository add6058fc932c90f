/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot.h: carries the other members' instances over a restart of this node.
 *
 * When all nodes restart together, no member is left to ask for them. */
#ifndef GB_ENGINE_CATALOG_SNAPSHOT_H
#define GB_ENGINE_CATALOG_SNAPSHOT_H

#include "engine/catalog/state.h"

bool gb_catalog_snapshot_is_valid(gb_slice snapshot);
/* Lists the instances of a valid snapshot. Errors: GB_ENOMEM (some are missing). */
gb_err gb_catalog_snapshot_apply(gb_engine *e, gb_slice snapshot);

#endif
