/* SPDX-License-Identifier: Apache-2.0 */
/* binding_c.h: binding.h for C and C++ compilers. Do not combine it with goferbroke.h. */
#ifndef GOFERBROKE_BINDING_C_H
#define GOFERBROKE_BINDING_C_H

#ifdef GOFERBROKE_ERR_H
#error "include either goferbroke.h or binding_c.h; goferbroke.h has all functions of binding_c.h"
#endif

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The functions are in another library, also where the host hides its own. */
#pragma GCC visibility push(default)
#include "binding.h"
#pragma GCC visibility pop

#ifdef __cplusplus
}
#endif

#endif
