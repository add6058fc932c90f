/* SPDX-License-Identifier: Apache-2.0 */
/* catalog.h: the entry points of the service catalog, beside those of goferbroke_catalog.h. */
#ifndef GB_ENGINE_CATALOG_CATALOG_H
#define GB_ENGINE_CATALOG_CATALOG_H

#include <goferbroke_catalog.h>

#include "engine/membership/tags.h"

/* Call it if `catalog.is_dirty`, and when JOB_CATALOG is due. */
void gb_catalog_work(gb_engine *e);
/* Deletes the records of a leaving node, which the members would otherwise keep for a day. */
void gb_catalog_hand_over(gb_engine *e);
/* Carries out a request on GB_TOPIC_DRAIN, and returns the code of its answer. */
gb_err gb_catalog_answer_drain(gb_engine *e, gb_slice payload);
/* Asserts the invariants, for gb_engine_check. */
void gb_catalog_check(const gb_engine *e);
void gb_catalog_close(gb_engine *e);

/* As gb_tags_change, for the host. The catalog has the change on return. */
gb_err gb_engine_change_tags(gb_engine *e, gb_time_us now, const gb_tag_changes *changes);
/* Describes this node's mistyped service tags. False if its tags have not changed since the last
 * call. */
bool gb_catalog_take_mistakes(gb_engine *e, char *out, size_t capacity);

#endif
