//go:build unix

package client

import (
	"os"
	"syscall"
)

// isPrivate reports whether only this user can add files to the folder.
func isPrivate(folder os.FileInfo) bool {
	status, ok := folder.Sys().(*syscall.Stat_t)
	return ok && int(status.Uid) == os.Geteuid() && folder.Mode().Perm()&0o022 == 0
}
