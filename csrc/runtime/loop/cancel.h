/* SPDX-License-Identifier: Apache-2.0 */
/* cancel.h: keeps pthread_cancel from ending a thread of the host in the middle of a call. */
#ifndef GB_TRANSPORT_LOOP_CANCEL_H
#define GB_TRANSPORT_LOOP_CANCEL_H

#include <pthread.h>

static inline int gb_cancel_disable(void)
{
    int before = PTHREAD_CANCEL_ENABLE;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &before);
    return before;
}

static inline void gb_cancel_restore(const int *before)
{
    int ignored = 0;
    (void)pthread_setcancelstate(*before, &ignored);
}

/* Until the end of the enclosing block, a cancellation stays pending. A function that the host's
 * threads run needs this if it waits, does I/O or calls a visitor, and also holds something. */
#define GB_DEFER_CANCEL()                                                                          \
    __attribute__((cleanup(gb_cancel_restore), unused)) const int gb_cancel_before =               \
        gb_cancel_disable()

#endif
