//go:build !unix

package client

import "os"

// Nodes run only on Unix, so other systems have no folder with their sockets.
func isPrivate(os.FileInfo) bool { return false }
