/* SPDX-License-Identifier: Apache-2.0 */
/* synced.h: ASK-SYNCED, which has no payload, and SYNCED (docs/protocol/EXTENSIONS.md). */
#ifndef GB_CODEC_SYNCED_H
#define GB_CODEC_SYNCED_H

#include "goferbroke/message.h"

#define GB_FEATURE_SYNCED UINT64_C(0x1000)

enum {
    GB_FRAME_ASK_SYNCED = 34,
    GB_FRAME_SYNCED = 35, /* has the payload of PRUNE, so gb_prune_decode reads it */
};

/* Errors: GB_ENOMEM. */
gb_err gb_ask_synced_encode(gb_out *out);
/* `restarted` has the indexes of the members of which the sender has known an earlier generation.
 * Errors: as gb_prune_encode. */
gb_err gb_synced_encode(gb_out *out, const uint32_t *restarted, uint32_t count);

#endif
