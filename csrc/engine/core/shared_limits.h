/* SPDX-License-Identifier: Apache-2.0 */
/* shared_limits.h: a node's own Cluster.MaxShared… settings. */
#ifndef GB_ENGINE_CORE_SHARED_LIMITS_H
#define GB_ENGINE_CORE_SHARED_LIMITS_H

#include <stdint.h>

/* Zero means the default. */
typedef struct gb_shared_limits {
    uint32_t keys;
    uint32_t bytes;
    uint32_t tombstones;
} gb_shared_limits;

#endif
