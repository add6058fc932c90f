/* SPDX-License-Identifier: Apache-2.0 */
/* ldns, as the system has it. Without stdbool.h, its headers may define a bool of their own. */
#include <stdbool.h>

#include <ldns/ldns.h>
