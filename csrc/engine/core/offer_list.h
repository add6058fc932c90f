/* SPDX-License-Identifier: Apache-2.0 */
/* offer_list.h: the open offers of one direction of a link; see replication/offers.h. */
#ifndef GB_ENGINE_CORE_OFFER_LIST_H
#define GB_ENGINE_CORE_OFFER_LIST_H

#include <goferbroke/engine.h>

#include "codec/offers.h"
#include "state/record.h"

#define GB_OFFERS_OPEN_MAX 256u

/* What offers need of the table of shared values, which is in a higher layer. */
typedef struct gb_offer_table {
    /* The winner of a key. NULL: there is none, or its tag would not identify it. */
    gb_record *(*find)(const gb_engine *e, gb_slice group, gb_slice key);
    /* For a record with the bytes of a result of `find`. */
    void (*write_tag)(const gb_record *record, uint8_t tag[GB_OFFER_TAG_SIZE]);
} gb_offer_table;

typedef enum gb_offer_state {
    GB_OFFER_ASKED,
    GB_OFFER_ANSWERED,
    GB_OFFER_USED, /* a DELTAS frame has followed the answer */
} gb_offer_state;

typedef struct gb_offer {
    struct gb_offer *next;
    uint32_t index; /* of the lane's owner, as the sender numbers it */

    /* Only the sender has these. */
    gb_offer_state state;
    uint64_t first_version; /* of the part of the lane that the offer covers */
    uint64_t last_version;
    uint32_t chase_count; /* offers of this transfer that reached the end of the lane */

    uint32_t count;
    gb_record *records[]; /* referenced; NULL: the receiver lacks that entry */
} gb_offer;

typedef struct gb_offer_list {
    gb_offer *first;
    uint32_t count;
} gb_offer_list;

/* NULL: the index has none. */
gb_offer *gb_offer_list_find(const gb_offer_list *list, uint32_t index);
/* Adds a zeroed offer for an index that has none. The list must have room. NULL: no memory. */
gb_offer *gb_offer_list_add(gb_offer_list *list, const gb_allocator *allocator, uint32_t index,
                            uint32_t count);
/* Returns whether the index had an offer. */
bool gb_offer_list_remove(gb_offer_list *list, const gb_allocator *allocator, uint32_t index);
void gb_offer_list_deinit(gb_offer_list *list, const gb_allocator *allocator);

#endif
