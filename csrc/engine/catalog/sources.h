/* SPDX-License-Identifier: Apache-2.0 */
/* sources.h: decides which instances each member has, and their health. */
#ifndef GB_ENGINE_CATALOG_SOURCES_H
#define GB_ENGINE_CATALOG_SOURCES_H

#include "engine/catalog/index.h"

void gb_sources_mark_all(gb_engine *e);
/* Brings the index up to date for the marked members, and for those whose time has come. */
void gb_sources_work(gb_engine *e);
/* This node's instance in the index, or NULL. */
const gb_listed *gb_sources_find_own(const gb_engine *e, gb_slice id);
void gb_catalog_sources_close(gb_engine *e);

#endif
