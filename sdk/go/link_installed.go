// SPDX-License-Identifier: Apache-2.0

//go:build goferbroke_installed

package goferbroke

// #cgo pkg-config: goferbroke
import "C"
