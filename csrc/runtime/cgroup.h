/* SPDX-License-Identifier: Apache-2.0 */
/* cgroup.h: the memory and CPU limits of the process's control groups, versions 1 and 2. */
#ifndef GB_TRANSPORT_CGROUP_H
#define GB_TRANSPORT_CGROUP_H

#include <goferbroke/node.h>

/* Lowers the core count and the memory figures to the tightest limits of the process's groups and
 * their ancestors. `list` is a file like /proc/self/cgroup, and `mount` a folder like
 * /sys/fs/cgroup. A file that is missing or malformed sets no limit. */
void gb_cgroup_limit_facts(const char *list, const char *mount, gb_host_facts *facts);

#endif
