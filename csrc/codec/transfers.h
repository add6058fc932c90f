/* SPDX-License-Identifier: Apache-2.0 */
/* transfers.h: the frames that accompany a bulk transfer. All are lane lists. */
#ifndef GB_CODEC_TRANSFERS_H
#define GB_CODEC_TRANSFERS_H

#include <stdint.h>

#define GB_FEATURE_PAUSE UINT64_C(0x100)

enum {
    GB_FRAME_PAUSED = 26,  /* has the entries of PULL; `floor` is the size of a withheld value */
    GB_FRAME_RESUME = 27,  /* has the entries of PULL */
    GB_FRAME_PARTIAL = 28, /* has the entries of I-HAVE */
};

#endif
