/* SPDX-License-Identifier: Apache-2.0 */
/* Additions to lld's default layout. .text begins with the functions in node-functions.txt. */

/* Small code that a node runs, and that has no symbol by which node-functions.txt could name it. */
SECTIONS {
    .init : { KEEP(*(.init)) }
    .plt : { *(.plt) }
    .text.unnamed : { *(.text..L*) }
} INSERT BEFORE .text;

/*
 * These libraries of the toolchain have one section for a whole file, and some of their local symbols have the same names as ours.
 * If they were in .text, such a name in node-functions.txt would move the whole file.
 */
SECTIONS {
    .text.libraries : {
        *libFoundationEssentials.a:*(EXCLUDE_FILE(*:Date.swift.o) .text)
        *lib_FoundationCollections.a:*(.text)
        *libswift_RegexParser.a:*(.text)
        *libswift_StringProcessing.a:*(.text)
    }
} INSERT AFTER .text;

/* Large Unicode tables that a node does not read. They would lie between the type descriptors, which the Swift runtime scans. */
SECTIONS {
    .rodata.unicode : {
        *libFoundationEssentials.a:BuiltInUnicodeScalarSet.swift.o(.rodata)
        *libswiftCore.a:*(.rodata.*_swift_stdlib_name* .rodata.*_swift_stdlib_word*)
    }
} INSERT AFTER .eh_frame;

/* These need no room in the file: buffers that the Swift runtime fills at the start, and hashes that only the compiler reads. */
SECTIONS {
    swift5_backtrace (NOLOAD) : { *(swift5_backtrace) }
    /DISCARD/ : { *(.swift_modhash) }
} INSERT AFTER .bss;

/* For old_glibc.c. It cannot use _DYNAMIC, because patchelf moves that section. */
HIDDEN(packed_relocations = ADDR(.relr.dyn));
HIDDEN(packed_relocations_end = ADDR(.relr.dyn) + SIZEOF(.relr.dyn));
