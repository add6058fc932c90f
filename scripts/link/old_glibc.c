/* SPDX-License-Identifier: Apache-2.0 */
/* old_glibc.c: linked into the packaged gofer, which must run with glibc 2.34. */
#include <math.h>
#include <stddef.h>
#include <stdint.h>

/* Swift's libraries refer to these two, and the linker would choose the versions of glibc 2.35. */
double hypot(double x, double y)
{
    return (double)hypotl(x, y);
}

float hypotf(float x, float y)
{
    return (float)hypotl(x, y);
}

/* Packed relocations save 2 MB of file and of resident memory, but glibc reads them only from 2.36
 * on. So lld gives the table Android's tags, which every glibc ignores, and we apply it here.
 * These symbols are hidden, so that the code reaches them without a relocation. */
extern const uint64_t packed_relocations[] __attribute__((visibility("hidden")));
extern const uint64_t packed_relocations_end[] __attribute__((visibility("hidden")));
extern char load_address[] __asm__("__ehdr_start") __attribute__((visibility("hidden")));

/* An even entry is the offset of a pointer. An odd one has a bit for each of the next 63 words. */
static void *apply_packed_relocations(void)
{
    uintptr_t base = (uintptr_t)load_address;
    uintptr_t *word = (uintptr_t *)base; /* the first entry is an offset */
    for (const uint64_t *entry = packed_relocations; entry < packed_relocations_end; entry++) {
        if (*entry % 2 == 0) {
            word = (uintptr_t *)(base + *entry);
            *word++ += base;
            continue;
        }
        for (int bit = 1; bit < 64; bit++, word++) {
            if ((*entry >> bit) & 1) {
                *word += base;
            }
        }
    }
    return NULL;
}

/* The loader calls the resolver of an indirect function while it relocates the program: before any
 * constructor runs, and before RELRO makes the pointers read-only. Nothing calls these two. */
static void relocation_hook(void) __attribute__((ifunc("apply_packed_relocations")));

__attribute__((used, retain)) static void keep_relocation_hook(void)
{
    relocation_hook();
}
