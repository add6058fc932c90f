/* SPDX-License-Identifier: Apache-2.0 */
/* reserved.h: marks the calls and dials that belong to the driver, and not to the host. */
#ifndef GB_ENGINE_CORE_RESERVED_H
#define GB_ENGINE_CORE_RESERVED_H

#include <stdint.h>

/* The least id of the driver's own calls; see gb_engine_reserve_topic. */
#define GB_CALL_ID_RESERVED (UINT64_C(1) << 63)
/* gb_event.flags of GB_EVENT_CALL, GB_EVENT_CALL_CANCELLED and GB_EVENT_DIAL_RESULT */
#define GB_EVENT_IS_RESERVED 0x80000000u

#endif
