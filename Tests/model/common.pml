/* SPDX-License-Identifier: Apache-2.0 */
/* common.pml: what all models share. Each property is one bit, and CHECKED selects the properties of a search. */

#define BIT(index) (1 << (index))

#ifndef CHECKED
#define CHECKED 255
#endif
#ifdef TRACE
#define CHECK(property, condition) \
    if :: (CHECKED & property) && !(condition) -> printf("violated: "); printf(#property); printf("\n"); assert(false) :: else fi
#else
#define CHECK(property, condition) assert(!(CHECKED & property) || (condition))
#endif
