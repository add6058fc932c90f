/* SPDX-License-Identifier: Apache-2.0 */
/* options.h: reads an options struct that the caller compiled against any release's headers. */
#ifndef GB_PLATFORM_OPTIONS_H
#define GB_PLATFORM_OPTIONS_H

#include "goferbroke/err.h"

#include <stddef.h>

/* A larger `size` is taken to be uninitialized, so that the library does not read that far. */
#define GB_OPTIONS_SIZE_MAX 4096

/* The size that `type` had when `field` was its last field. */
/* NOLINTNEXTLINE(bugprone-sizeof-expression): the field may well be a pointer. */
#define GB_SIZE_THROUGH(type, field) (offsetof(type, field) + sizeof(((type *)NULL)->field))

/* Copies `given`, a struct whose first field is its own size as a size_t, to `out`. Fields that the
 * caller's header lacks become zero, and the size field of `out` becomes `out_size`. `first_size`
 * is the size of the struct in its first release. `operation` begins the error text.
 *
 * Errors: GB_EINVAL if `given` is NULL, if its size is impossible, or if it has a non-zero byte
 * beyond `out_size`. Ignoring that byte could silently turn off an option such as encryption. */
gb_err gb_options_copy(void *out, size_t out_size, const void *given, size_t first_size,
                       const char *operation, gb_err_info *info);

#endif
