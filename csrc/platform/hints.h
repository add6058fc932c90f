/* SPDX-License-Identifier: Apache-2.0 */
/* hints.h: what the compiler cannot see for itself. */
#ifndef GB_PLATFORM_HINTS_H
#define GB_PLATFORM_HINTS_H

#if defined(__GNUC__)
/* Brings the cache line at `address` nearer; the address need not be valid. */
#define GB_PREFETCH(address) __builtin_prefetch(address)
/* For the inner steps of loops over thousands of entries, where a call costs as much as the step.
 */
#define GB_ALWAYS_INLINE inline __attribute__((always_inline))
/* For a rare step, so that its caller saves no registers for it. */
#define GB_NOINLINE __attribute__((noinline))
/* For what hardly ever holds: its code is put out of the way of the rest. */
#define GB_UNLIKELY(condition) __builtin_expect(!!(condition), 0)
#else
#define GB_UNLIKELY(condition) (condition)
#define GB_PREFETCH(address) ((void)(address))
#define GB_ALWAYS_INLINE inline
#define GB_NOINLINE
#endif

#endif
