/* SPDX-License-Identifier: Apache-2.0 */
/* service_tags.h: reads instances from `service.NAME=PORT` and `offline.NAME=PORT STATE OUTPUT`. */
#ifndef GB_ENGINE_CATALOG_SERVICE_TAGS_H
#define GB_ENGINE_CATALOG_SERVICE_TAGS_H

#include "engine/catalog/instance_form.h"
#include "state/map.h"

typedef struct gb_service_tag {
    gb_service_name name;
    gb_slice key;
    gb_slice output;
    uint16_t port;
    uint16_t offered_port; /* of a `service.` tag that this one hides; 0: there is none */
    uint8_t health;
} gb_service_tag;

/* One for each name. */
typedef struct gb_service_tags {
    uint32_t count;
    gb_service_tag items[GB_TAGS_MAX];
} gb_service_tags;

/* Whether a tag can name this service. */
bool gb_service_fits_tag(gb_slice service);
/* The service that a record of a membership lane is about, also if it is a tombstone. */
bool gb_service_of_tag(const gb_record *record, gb_service_name *out);
/* The slices are lent until the member's tags change. */
void gb_service_tags_read(const gb_participant *p, gb_service_tags *out);
const gb_service_tag *gb_service_tags_find(const gb_service_tags *tags, gb_slice service);
/* The tag of one service, in `memory`, or NULL. It parses no other tag. */
const gb_service_tag *gb_service_tag_read(const gb_participant *p, gb_slice service,
                                          gb_service_tags *memory);
/* Whether the member has deleted a tag of this service, and has no other. */
bool gb_service_tag_is_deleted(const gb_participant *p, gb_slice service);
/* Borrows from `tag`. */
gb_instance gb_service_tag_instance(const gb_service_tag *tag);

#endif
