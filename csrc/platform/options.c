/* SPDX-License-Identifier: Apache-2.0 */
/* options.c: copies a caller's options struct into the library's version of it. */
#include "platform/options.h"

#include "goferbroke/version.h"
#include "platform/err_info.h"

#include <string.h>

gb_err gb_options_copy(void *out, size_t out_size, const void *given, size_t first_size,
                       const char *operation, gb_err_info *info)
{
    if (given == NULL) {
        return gb_err_info_set(info, GB_EINVAL, 0, "%s: options must not be NULL", operation);
    }
    size_t size;
    memcpy(&size, given, sizeof size);
    /* An unaligned size is no sizeof, and it could cut a pointer in half. */
    if (size < first_size || size > GB_OPTIONS_SIZE_MAX || size % _Alignof(size_t) != 0) {
        return gb_err_info_set(
            info, GB_EINVAL, 0,
            "%s: invalid options.size %zu; set it to the sizeof of the struct (%zu in version %s)",
            operation, size, out_size, GB_VERSION_STRING);
    }
    const unsigned char *bytes = given;
    for (size_t offset = out_size; offset < size; offset++) {
        if (bytes[offset] != 0) {
            return gb_err_info_set(info, GB_EINVAL, 0,
                                   "%s: the option at byte %zu is unknown to library version %s; "
                                   "leave it zero or upgrade the library",
                                   operation, offset, GB_VERSION_STRING);
        }
    }
    memset(out, 0, out_size);
    memcpy(out, given, size < out_size ? size : out_size);
    memcpy(out, &out_size, sizeof out_size);
    return GB_OK;
}
