/* SPDX-License-Identifier: Apache-2.0 */
/* offer_list.c: see offer_list.h. */
#include "engine/core/offer_list.h"

#include "platform/alloc.h"
#include "platform/assert.h"

gb_offer *gb_offer_list_find(const gb_offer_list *list, uint32_t index)
{
    gb_offer *offer = list->first;
    while (offer != NULL && offer->index != index) {
        offer = offer->next;
    }
    return offer;
}

gb_offer *gb_offer_list_add(gb_offer_list *list, const gb_allocator *allocator, uint32_t index,
                            uint32_t count)
{
    GB_ASSERT(list->count < GB_OFFERS_OPEN_MAX && count <= GB_OFFER_COUNT_MAX);
    gb_offer *offer = gb_alloc_zeroed(allocator, sizeof *offer + count * sizeof(gb_record *));
    if (offer != NULL) {
        offer->next = list->first;
        offer->index = index;
        offer->count = count;
        list->first = offer;
        list->count++;
    }
    return offer;
}

bool gb_offer_list_remove(gb_offer_list *list, const gb_allocator *allocator, uint32_t index)
{
    gb_offer **place = &list->first;
    while (*place != NULL && (*place)->index != index) {
        place = &(*place)->next;
    }
    gb_offer *offer = *place;
    if (offer == NULL) {
        return false;
    }
    *place = offer->next;
    list->count--;
    for (uint32_t i = 0; i < offer->count; i++) {
        gb_record_release(allocator, offer->records[i]);
    }
    gb_free(allocator, offer);
    return true;
}

void gb_offer_list_deinit(gb_offer_list *list, const gb_allocator *allocator)
{
    while (list->first != NULL) {
        (void)gb_offer_list_remove(list, allocator, list->first->index);
    }
}
