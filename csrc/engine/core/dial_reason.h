/* SPDX-License-Identifier: Apache-2.0 */
/* dial_reason.h: why a node opens a connection. docs/reference/METRICS.md describes each reason. */
#ifndef GB_ENGINE_CORE_DIAL_REASON_H
#define GB_ENGINE_CORE_DIAL_REASON_H

typedef enum gb_dial_reason {
    DIAL_FOR_SEED,
    DIAL_FOR_RING,
    DIAL_FOR_LEAVE,
    DIAL_FOR_VISIT,
    DIAL_FOR_REVIVE,
    DIAL_FOR_PROBE,
    DIAL_FOR_HELPER_LINK,
    DIAL_FOR_HELPER_PROBE,
    DIAL_FOR_PROOF,
    DIAL_FOR_DIAGNOSIS,
    DIAL_FOR_CALL,
    DIAL_FOR_BULK,
    DIAL_FOR_TRAVERSAL,
    DIAL_REASON_COUNT,
} gb_dial_reason;

#endif
