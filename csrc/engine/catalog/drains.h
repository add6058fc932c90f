/* SPDX-License-Identifier: Apache-2.0 */
/* drains.h: the rules by which operators take this node's instances out of service.
 *
 * They are kept apart from the instances, so that announcing one again never ends its drain. */
#ifndef GB_ENGINE_CATALOG_DRAINS_H
#define GB_ENGINE_CATALOG_DRAINS_H

#include "engine/catalog/state.h"

void gb_drains_open(const gb_engine *e, gb_catalog *c);
/* The GB_INSTANCE_IS_…DRAINED flags of an instance. `reason` is lent until the rules change. */
uint32_t gb_drains_of(const gb_engine *e, gb_slice service, gb_slice id, gb_slice *reason);
/* For GB_SERVICE_DRAIN to GB_SERVICE_REMOVE_DRAIN. */
gb_err gb_drains_change(gb_engine *e, gb_service_change change, gb_err_info *info);
/* No instance with this id is announced, or it is about to be withdrawn. */
void gb_drains_note_absence(gb_engine *e, gb_slice id);
void gb_drains_check(const gb_engine *e);
void gb_drains_close(gb_engine *e);

#endif
