/* SPDX-License-Identifier: Apache-2.0 */
/* start.h: the options of gb_node_open that a gb_config stands for. */
#ifndef GB_TRANSPORT_API_START_H
#define GB_TRANSPORT_API_START_H

#include "api/keys.h"

/* `node` points into this struct and into the configuration. */
typedef struct gb_start_options {
    gb_node_options node;
    gb_security_options security;
    gb_network_options network;
    gb_detector_options detector;
    gb_endpoint seeds[GB_SEEDS_MAX];
    gb_endpoint advertised[GB_HELLO_ADDRESSES_MAX];
    gb_tag tags[GB_TAGS_MAX];
    char name[2 * (GB_NAME_SIZE_MAX + 1)];
} gb_start_options;

void gb_start_options_make(const gb_config *config, gb_start_options *out);

#endif
