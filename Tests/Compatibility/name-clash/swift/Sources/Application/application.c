/* SPDX-License-Identifier: Apache-2.0 */
#include "include/application.h"

#include <stdatomic.h>

static atomic_int call_count;

void link_open(void)
{
    call_count++;
}

void peer_free(void)
{
    call_count++;
}

int application_call_count(void)
{
    return call_count;
}
