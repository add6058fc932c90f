/* SPDX-License-Identifier: Apache-2.0 */
/* instance_form.h: the rules for an instance, and its encoding as a value (EXTENSIONS.md). */
#ifndef GB_ENGINE_CATALOG_INSTANCE_FORM_H
#define GB_ENGINE_CATALOG_INSTANCE_FORM_H

#include <goferbroke_catalog.h>

#include "state/record.h"

/* An instance with room for its arrays. It must not be copied. */
typedef struct gb_instance_form {
    gb_instance instance;
    gb_slice tags[GB_INSTANCE_TAGS_MAX];
    gb_tag metadata[GB_INSTANCE_METADATA_MAX];
    gb_instance_check checks[GB_INSTANCE_CHECKS_MAX];
} gb_instance_form;

typedef struct gb_service_name {
    uint8_t size;
    uint8_t bytes[GB_SERVICE_NAME_SIZE_MAX];
} gb_service_name;

/* Copies a name in lower case. False if it is not a valid name. */
bool gb_service_name_read(gb_slice text, gb_service_name *out);
static inline gb_slice gb_service_name_text(const gb_service_name *name)
{
    return gb_slice_make(name->bytes, name->size);
}

/* The start of any bytes, as one line of valid text in `memory`. */
gb_slice gb_instance_line(gb_slice text, uint8_t memory[GB_INSTANCE_OUTPUT_SIZE_MAX]);
/* Whether a service tag can say all about it, apart from its checks. */
bool gb_instance_is_simple(const gb_instance *instance);

static inline uint16_t gb_instance_present_weight(const gb_instance *instance)
{
    return instance->health == GB_HEALTH_WARNING ? instance->warning_weight : instance->weight;
}

/* Returns an owned record whose key is the id; NULL: no memory. */
gb_record *gb_instance_encode(const gb_allocator *allocator, const gb_instance *instance);
/* The slices point into the record. False if it is malformed; its texts are not checked. */
bool gb_instance_decode(const gb_record *record, gb_instance_form *out);
bool gb_instance_decode_value(gb_slice id, gb_slice value, gb_instance_form *out);
/* For an instance that was decoded from another member's record. */
bool gb_instance_is_acceptable(const gb_instance *instance);

#endif
