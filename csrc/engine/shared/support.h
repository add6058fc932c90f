/* SPDX-License-Identifier: Apache-2.0 */
/* support.h: finds the largest group of summaries that supply each other's missing writes.
 *
 * Two summaries can each need a write that the other names as obsolete. Adopting them together is
 * safe: each step from an obsolete write to a needed one goes to a greater write of the same key,
 * so it ends at a deletion or in the table. */
#ifndef GB_ENGINE_SHARED_SUPPORT_H
#define GB_ENGINE_SHARED_SUPPORT_H

#include "engine/shared/adoption.h"

/* Sets claims from GB_CLAIM_ADOPTED_NOW back to GB_CLAIM_WAITING, until each write that one of the
 * rest misses is named by another of the rest. Errors: GB_ENOMEM. */
gb_err gb_support_settle(gb_adoption *adoption);

#endif
