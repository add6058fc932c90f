/* SPDX-License-Identifier: Apache-2.0 */
/* traversal.h: gets a link to each ring neighbour that is behind NAT: first by hole punching, then
 * through a relay. Ordinary dials go on beside it. */
#ifndef GB_ENGINE_TRAVERSAL_TRAVERSAL_H
#define GB_ENGINE_TRAVERSAL_TRAVERSAL_H

#include "engine/core/link.h"

/* Does all work of this folder that is due, and plans JOB_NAT. */
void traversal_work(gb_engine *e);
void traversal_deinit(gb_engine *e);

#endif
