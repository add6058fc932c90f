/* SPDX-License-Identifier: Apache-2.0 */
/* timer.h: one-shot timers that fire on the loop's thread. */
#ifndef GB_TRANSPORT_LOOP_TIMER_H
#define GB_TRANSPORT_LOOP_TIMER_H

#include <goferbroke/node.h>

#include "platform/heap.h"

/* Something that wants to be called at a time. Embedded; opened by gb_timer_open. */
typedef struct gb_timer {
    gb_heap_node node;
    struct gb_loop *loop; /* NULL: not open */
    void (*fire)(struct gb_timer *timer, gb_time_us now);
} gb_timer;

/* Loop. Errors: GB_ENOMEM; after it, setting cannot fail. */
gb_err gb_timer_open(gb_timer *timer, gb_loop *loop, void (*fire)(gb_timer *timer, gb_time_us now));
/* Loop. One that was not opened stays as it is. */
void gb_timer_close(gb_timer *timer);
/* Loop. `at` UINT64_MAX: not at all. */
void gb_timer_set(gb_timer *timer, gb_time_us at);

#endif
