// SPDX-License-Identifier: Apache-2.0

//go:build !goferbroke_installed

package goferbroke

// #cgo CFLAGS: -I${SRCDIR}/internal/generated
// #cgo darwin,arm64 LDFLAGS: -L/opt/homebrew/opt/openssl@3/lib -L/opt/homebrew/lib
// #cgo darwin,amd64 LDFLAGS: -L/usr/local/opt/openssl@3/lib -L/usr/local/lib
// #cgo !goferbroke_static LDFLAGS: -luv -lcares -lssl -lcrypto -lpthread
// #cgo goferbroke_static LDFLAGS: -static
// #cgo goferbroke_static pkg-config: --static libuv-static libcares libssl libcrypto
import "C"

import (
	// Only a direct import makes Go rebuild this package whenever the header changes.
	_ "github.com/kristianJW54/GoferBroke/sdk/go/internal/generated"
	_ "github.com/kristianJW54/GoferBroke/sdk/go/internal/generated/core"
)
