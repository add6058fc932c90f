/* SPDX-License-Identifier: Apache-2.0 */
/* transfers.h: the frames that accompany a bulk transfer. All are lane lists. */
#ifndef GB_CODEC_TRANSFERS_H
#define GB_CODEC_TRANSFERS_H

#include <goferbroke/message.h>

#include <stdint.h>

#define GB_FEATURE_PAUSE UINT64_C(0x100)

enum {
    GB_FRAME_PAUSED = 26,  /* has the entries of gb_paused_entry */
    GB_FRAME_RESUME = 27,  /* has the entries of PULL */
    GB_FRAME_PARTIAL = 28, /* has the entries of I-HAVE */
};

/* An entry of PAUSED has the layout of PULL. In place of the floor is the size of the lane's next
 * value if the sender has withheld it, or else 0. */
static inline gb_lane_entry gb_paused_entry(uint32_t index, uint8_t lane, uint64_t version,
                                            uint64_t withheld_size)
{
    return (gb_lane_entry){
        .index = index, .lane = lane, .version = version, .floor = withheld_size};
}

static inline uint64_t gb_paused_withheld_size(const gb_lane_entry *entry)
{
    return entry->floor;
}

/* Reads the lane, flags, index, `from` and floor from the first bytes of a DELTAS payload. Returns
 * false if they are incomplete or malformed. */
bool gb_deltas_peek(gb_slice begin, gb_deltas *deltas);

#endif
