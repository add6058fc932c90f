/* SPDX-License-Identifier: Apache-2.0 */
/* tags.h: changing several of this node's tags at once. */
#ifndef GB_ENGINE_MEMBERSHIP_TAGS_H
#define GB_ENGINE_MEMBERSHIP_TAGS_H

#include <goferbroke/messaging.h>

/* No key may appear twice, in either list. The values of `deletes` are ignored. */
typedef struct gb_tag_changes {
    const gb_tag *sets;
    size_t set_count;
    const gb_tag *deletes;
    size_t delete_count;
} gb_tag_changes;

/* Errors: as gb_engine_set_tag and gb_engine_delete_tag. Only GB_ENOMEM can leave some of the
 * changes made. */
gb_err gb_tags_change(gb_engine *e, gb_time_us now, const gb_tag_changes *changes);

#endif
