/* SPDX-License-Identifier: Apache-2.0 */
/* identity.h: keeping unnamed clusters apart by random ids (docs/ALGORITHM.md section 7). */
#ifndef GB_ENGINE_SESSION_IDENTITY_H
#define GB_ENGINE_SESSION_IDENTITY_H

#include "codec/hello.h"
#include "engine/core/link.h"

/* Offers GB_FEATURE_CLUSTER_ID if the cluster is unnamed. */
void identity_init(gb_engine *e);

/* Encodes a HELLO or WELCOME into the link, with the ids if it offers the feature. */
gb_err identity_encode(const gb_engine *e, gb_link *link, uint8_t frame_type,
                       const gb_hello *hello);

/* The identity fields of a HELLO or WELCOME; empty unless both sides have the feature.
 * Errors: GB_EMALFORMED. */
gb_err identity_decode(const gb_engine *e, gb_slice payload, gb_identity *out);

/* Whether a member's HELLO must be refused because it may come from another cluster. */
bool identity_refuses_hello(const gb_engine *e, const gb_hello *hello, const gb_identity *theirs);

/* Whether the WELCOME on a dialled link, of a member or a probe, comes from another cluster. */
bool identity_refuses_welcome(const gb_engine *e, const gb_link *link, const gb_hello *hello,
                              const gb_identity *theirs);

/* Takes over the ids of a member that was accepted. Creates an id if neither side has one. */
void identity_merge(gb_engine *e, const gb_identity *theirs);

#endif
