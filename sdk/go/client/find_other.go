//go:build !unix

package client

import "os"

// Nodes run only on Unix, so other systems have no folder with their sockets.
func soleWriter(os.FileInfo, error) (int, bool) { return 0, false }
