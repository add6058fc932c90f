// SPDX-License-Identifier: Apache-2.0

package goferbroke

// #include "bridge.h"
import "C"

import "unsafe"

// borrow views C memory without copying it.
func borrow(s C.gb_slice) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(s.base)), s.len)
}

func goString(s C.gb_slice) string { return string(borrow(s)) }

func clone(b []byte) []byte { return append([]byte{}, b...) }

// lend views bytes as a string, for the duration of a C call.
func lend(b []byte) string { return *(*string)(unsafe.Pointer(&b)) }

// An arena owns C memory for arguments that contain pointers, which Go memory must not.
type arena []unsafe.Pointer

func (a *arena) keep(p unsafe.Pointer) unsafe.Pointer {
	*a = append(*a, p)
	return p
}

func (a *arena) text(s string) *C.char {
	return (*C.char)(a.keep(unsafe.Pointer(C.CString(s))))
}

func (a *arena) slice(s string) C.gb_slice {
	return C.gb_slice{base: (*C.uint8_t)(unsafe.Pointer(a.text(s))), len: C.size_t(len(s))}
}

// arenaArray copies items, which may point only to C memory. It returns nil if there are none.
func arenaArray[T any](a *arena, items []T) *T {
	if len(items) == 0 {
		return nil
	}
	bytes := unsafe.Slice((*byte)(unsafe.Pointer(&items[0])), len(items)*int(unsafe.Sizeof(items[0])))
	return (*T)(a.keep(C.CBytes(bytes)))
}

func (a *arena) free() {
	for _, p := range *a {
		C.free(p)
	}
}
