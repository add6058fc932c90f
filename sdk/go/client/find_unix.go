//go:build unix

package client

import (
	"os"
	"syscall"
)

// soleWriter takes the result of a stat call. It returns the owner if that is a folder to which
// nobody else can add files.
func soleWriter(folder os.FileInfo, err error) (owner int, ok bool) {
	if err != nil || !folder.IsDir() || folder.Mode().Perm()&0o022 != 0 {
		return 0, false
	}
	status, ok := folder.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return int(status.Uid), true
}
