/* SPDX-License-Identifier: Apache-2.0 */
/* published.h: the text of the delta GB_KEY_TLS_STATUS, which goferbroke/security.h describes. */
#ifndef GB_TRANSPORT_TLS_PUBLISHED_H
#define GB_TRANSPORT_TLS_PUBLISHED_H

#include "tls/security.h"

#define GB_PUBLISHED_SIZE_MAX 1536

/* Returns the length of the text. */
size_t gb_published_format(const gb_security *security, char out[GB_PUBLISHED_SIZE_MAX]);

/* The value of the line "NAME=VALUE" whose beginning `prefix` is; empty if there is none. */
gb_slice gb_published_find(gb_slice text, const char *prefix);

#endif
