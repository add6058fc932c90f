/* SPDX-License-Identifier: Apache-2.0 */
/* c-ares, as the system has it. Older versions of its header use fd_set without declaring it. */
#include <sys/select.h>

#include <ares.h>
