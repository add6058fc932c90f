/* SPDX-License-Identifier: Apache-2.0 */
/* scope.c: see scope.h. */
#include "engine/session/scope.h"

#include <stdio.h>

/* Leaves room for the advice at the end of the text. */
#define SHOWN_HOST_SIZE_MAX 64u

static const char *scope_name(uint32_t scope)
{
    return scope == GB_SCOPE_LOCAL ? "loopback" : scope == GB_SCOPE_PRIVATE ? "private" : "public";
}

bool scope_refuses(const gb_engine *e, const gb_hello *hello, char text[SCOPE_TEXT_SIZE])
{
    if (e->strict_scope == 0 || hello->address_count == 0 || hello->instance == e->instance) {
        return false;
    }
    const gb_address *widest = &hello->addresses[0];
    for (uint8_t i = 1; i < hello->address_count; i++) {
        widest = hello->addresses[i].scope > widest->scope ? &hello->addresses[i] : widest;
    }
    if (widest->scope == e->strict_scope) {
        return false;
    }
    size_t shown = widest->host.len < SHOWN_HOST_SIZE_MAX ? widest->host.len : SHOWN_HOST_SIZE_MAX;
    while (shown < widest->host.len && (widest->host.base[shown] & 0xc0) == 0x80) {
        shown--; /* do not cut a UTF-8 sequence */
    }
    (void)snprintf(text, SCOPE_TEXT_SIZE,
                   "the advertised address %.*s is %s, but the network type requires a %s one; "
                   "advertise a %s address, change the network type, or turn off "
                   "Cluster.StrictNetworkType",
                   (int)shown, (const char *)widest->host.base, scope_name(widest->scope),
                   scope_name(e->strict_scope), scope_name(e->strict_scope));
    return true;
}
