/* SPDX-License-Identifier: Apache-2.0 */
/* replaced.h: the own writes that were replaced before they were confirmed.
 *
 * A node that may have gone back in time no longer counts their ids as obsolete (reissue.h). But a
 * member may have such a write, and its deletion may be purged. So the node recognises the write by
 * its id, stamp and key together. An omission can only let a deleted value return. */
#ifndef GB_ENGINE_SHARED_REPLACED_H
#define GB_ENGINE_SHARED_REPLACED_H

#include "engine/shared/value_form.h"
#include "platform/buf.h"

typedef struct gb_replaced {
    gb_buf unconfirmed;
    gb_buf doubted; /* sorted; the history has forgotten their ids */
} gb_replaced;

void gb_replaced_init(gb_replaced *replaced, const gb_allocator *allocator);
void gb_replaced_deinit(gb_replaced *replaced);

/* `key_hash` is gb_record.hash. Omits the write if there is no room. */
void gb_replaced_add(gb_replaced *replaced, const gb_write *write, uint32_t key_hash);
/* Removes the unconfirmed writes up to `last`, and those of earlier processes. */
void gb_replaced_confirm(gb_replaced *replaced, gb_write_id last);
/* Makes all unconfirmed writes doubted. They displace the earlier ones if there is no room. */
void gb_replaced_doubt(gb_replaced *replaced);
bool gb_replaced_is_doubted(const gb_replaced *replaced, const gb_write *write, uint32_t key_hash);

#endif
