/* SPDX-License-Identifier: Apache-2.0 */
/* gate.h: every use of OpenSSL lies between gb_tls_enter and gb_tls_leave. Any thread.
 *
 * The host shares OpenSSL with the library. Its exit may free OpenSSL while our threads still run,
 * and its fork may copy a lock that one of them holds. So both first wait until no thread is
 * inside. */
#ifndef GB_TLS_GATE_H
#define GB_TLS_GATE_H

#include <stdbool.h>

#define GB_TLS_UNAVAILABLE_TEXT "OpenSSL has been shut down, or cannot be initialized"

/* Initializes OpenSSL on first use. Returns false if it cannot be used; then do not call
 * gb_tls_leave, and do not even free its objects. Calls nest. The thread cannot be cancelled
 * inside, and must not wait for another thread there or use runtime/loop/fork.h. */
bool gb_tls_enter(void);
void gb_tls_leave(void);

/* For a thread of the library that is about to end. OpenSSL would otherwise free that thread's
 * state outside the gate. */
void gb_tls_end_thread(void);

#endif
