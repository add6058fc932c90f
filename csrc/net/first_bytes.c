/* SPDX-License-Identifier: Apache-2.0 */
#include "net/first_bytes.h"

#include <stdbool.h>
#include <string.h>

/* No prefix begins with another, and none is longer than GB_FIRST_BYTES_MAX. */
static const struct {
    const char *prefix;
    gb_protocol protocol;
} known[] = {
    {"GB", GB_PROTOCOL_PLAIN},   {"\x16\x03", GB_PROTOCOL_TLS},  {"GET ", GB_PROTOCOL_HTTP},
    {"HEAD ", GB_PROTOCOL_HTTP}, {"OPTIONS ", GB_PROTOCOL_HTTP}, {"PRI ", GB_PROTOCOL_HTTP},
};

gb_protocol gb_first_bytes_add(gb_first_bytes *first, gb_slice more)
{
    gb_first_bytes seen = *first;
    for (size_t i = 0; i < more.len && seen.size < GB_FIRST_BYTES_MAX; i++) {
        seen.bytes[seen.size] = more.base[i];
        seen.size++;
    }
    bool may_match = false;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        size_t size = strlen(known[i].prefix);
        if (seen.size >= size && memcmp(seen.bytes, known[i].prefix, size) == 0) {
            return known[i].protocol;
        }
        may_match =
            may_match || (seen.size < size && memcmp(seen.bytes, known[i].prefix, seen.size) == 0);
    }
    if (!may_match) {
        return GB_PROTOCOL_UNKNOWN;
    }
    *first = seen;
    return GB_PROTOCOL_UNDECIDED;
}
