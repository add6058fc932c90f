/* SPDX-License-Identifier: Apache-2.0 */
/* offers.h: OFFER and OFFER-ACK (docs/protocol/EXTENSIONS.md). */
#ifndef GB_CODEC_OFFERS_H
#define GB_CODEC_OFFERS_H

#include "goferbroke/message.h"

#define GB_FEATURE_OFFERS UINT64_C(0x400)
#define GB_OFFER_COUNT_MAX 4096u
#define GB_OFFER_TAG_SIZE 16u

enum {
    GB_FRAME_OFFER = 30,
    GB_FRAME_OFFER_ACK = 31,
};

typedef struct gb_offer_entry {
    gb_slice group;
    gb_slice key;
    uint8_t tag[GB_OFFER_TAG_SIZE]; /* identifies the value */
} gb_offer_entry;

/* `previous_group` is that of the entry before, and empty for the first. */
size_t gb_offer_entry_size(const gb_offer_entry *entry, gb_slice previous_group);
/* Errors: GB_ETOOBIG, GB_ENOMEM. */
gb_err gb_offer_encode(gb_out *out, uint32_t index, const gb_offer_entry *entries, uint32_t count);
/* Checks the whole payload. Errors: GB_EMALFORMED. */
gb_err gb_offer_decode(gb_slice payload, uint32_t *index, gb_list_cursor *entries);
/* `entry` must still hold the entry before, whose group may be repeated. */
bool gb_offer_next(gb_list_cursor *entries, gb_offer_entry *entry);

/* The payload of OFFER-ACK is one bit for each entry. */
static inline size_t gb_offer_ack_size(uint32_t count)
{
    return (count + 7) / 8;
}
/* Errors: GB_ENOMEM. */
gb_err gb_offer_ack_encode(gb_out *out, gb_slice bits);

#endif
