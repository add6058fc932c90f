/* SPDX-License-Identifier: Apache-2.0 */
/* stored_addresses.h: the members' addresses that pass between an engine and its data directory. */
#ifndef GB_CODEC_STORED_ADDRESSES_H
#define GB_CODEC_STORED_ADDRESSES_H

#include <goferbroke/message.h>

#include "platform/limits.h"

typedef struct gb_stored_addresses {
    gb_address addresses[GB_STORED_ADDRESSES_MAX + GB_STORED_DEPARTED_MAX];
    uint32_t count;
    uint32_t counted; /* a majority counts the first so many; the others are only dialled */
    /* Of the members that are only dialled, from addresses[counted] on; empty: unknown. */
    gb_slice names[GB_STORED_DEPARTED_MAX];
} gb_stored_addresses;

#endif
