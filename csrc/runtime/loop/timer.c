/* SPDX-License-Identifier: Apache-2.0 */
/* timer.c: keeps timers in the loop's heap of deadlines. */
#include "runtime/loop/timer.h"

#include "runtime/loop/loop.h"

gb_err gb_timer_open(gb_timer *timer, gb_loop *loop, void (*fire)(gb_timer *timer, gb_time_us now))
{
    gb_err err = gb_heap_reserve(&loop->timers, loop->timer_count + 1);
    if (err != GB_OK) {
        return err;
    }
    loop->timer_count++;
    gb_heap_node_init(&timer->node);
    timer->loop = loop;
    timer->fire = fire;
    return GB_OK;
}

void gb_timer_close(gb_timer *timer)
{
    if (timer->loop != NULL) {
        gb_heap_remove(&timer->loop->timers, &timer->node);
        timer->loop->timer_count--;
        timer->loop = NULL;
    }
}

void gb_timer_set(gb_timer *timer, gb_time_us at)
{
    GB_ASSERT(timer->loop != NULL);
    if (at == UINT64_MAX) {
        gb_heap_remove(&timer->loop->timers, &timer->node);
        return;
    }
    gb_err err = gb_heap_set(&timer->loop->timers, &timer->node, at);
    GB_ASSERT(err == GB_OK); /* room was reserved */
}
