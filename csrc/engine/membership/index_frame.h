/* SPDX-License-Identifier: Apache-2.0 */
/* index_frame.h: handling a received INDEX frame. */
#ifndef GB_ENGINE_MEMBERSHIP_INDEX_FRAME_H
#define GB_ENGINE_MEMBERSHIP_INDEX_FRAME_H

#include <goferbroke/engine.h>

#include "engine/core/link.h"

void know_index(gb_engine *e, gb_link *link, gb_list_cursor *cursor);

#endif
