// SPDX-License-Identifier: Apache-2.0

//go:build !cgo

package goferbroke

// Go has no #error. This type error makes the compiler print the text.
const _ int = "goferbroke needs cgo: install a C compiler and set CGO_ENABLED=1, or use the pure Go client of a running gofer node, github.com/kristianJW54/GoferBroke/sdk/go/client"
