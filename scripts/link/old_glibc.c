/* SPDX-License-Identifier: Apache-2.0 */
/* old_glibc.c: linked into the packaged gofer, which must run with glibc 2.34. */
#include <link.h>
#include <math.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

/* Swift's libraries refer to these two, and the linker would choose the versions of glibc 2.35. */
double hypot(double x, double y)
{
    return (double)hypotl(x, y);
}

float hypotf(float x, float y)
{
    return (float)hypotl(x, y);
}

/* Packed relocations need glibc 2.36. The plain table has 2 MB, which only the loader reads. */
__attribute__((constructor)) static void release_relocation_table(void)
{
    uintptr_t start = 0;
    uintptr_t size = 0;
    for (const ElfW(Dyn) *entry = _DYNAMIC; entry->d_tag != DT_NULL; entry++) {
        if (entry->d_tag == DT_RELA) {
            start = entry->d_un.d_ptr; /* glibc has added the load address */
        } else if (entry->d_tag == DT_RELASZ) {
            size = entry->d_un.d_val;
        }
    }
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    uintptr_t first = (start + page - 1) / page * page;
    uintptr_t end = (start + size) / page * page;
    if (first < end) {
        (void)madvise((void *)first, end - first, MADV_DONTNEED);
    }
}
