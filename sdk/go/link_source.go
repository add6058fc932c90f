// SPDX-License-Identifier: Apache-2.0

//go:build !goferbroke_installed

package goferbroke

// #cgo CFLAGS: -I${SRCDIR}/internal/core/headers/include
// #cgo LDFLAGS: -luv -lcares -lssl -lcrypto -lpthread
import "C"

import (
	_ "github.com/kristianJW54/GoferBroke/sdk/go/internal/core"
	// Only a direct import makes Go rebuild this package whenever a header changes.
	_ "github.com/kristianJW54/GoferBroke/sdk/go/internal/core/headers"
)
