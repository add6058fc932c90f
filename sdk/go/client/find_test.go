// SPDX-License-Identifier: Apache-2.0

//go:build unix

package client

import (
	"os"
	"syscall"
	"testing"
)

func TestFindSearchesAllFolders(t *testing.T) {
	t.Parallel()
	first, second, ctx := newPlace(t), newPlace(t), testContext(t)
	var folders []socketFolder
	for _, p := range []place{first, first, second} {
		folders = append(folders, socketFolder{p.path("goferbroke"), os.Geteuid()})
	}
	find := func(name string) string {
		c, err := findNode(ctx, folders, name, Options{})
		if err != nil {
			fails(t, err, ErrNoNode)
		}
		defer c.Close()
		return c.Node()
	}
	first.start("trial")
	equal(t, find(""), "trial")
	other := second.start("caf\u00e9 1") // Its socket is named by a hash, so every search dials it.
	equal(t, []string{find(""), find("trial"), find("caf\u00e9 1")}, []string{"", "trial", "caf\u00e9 1"})
	check(t, other.process.Signal(syscall.SIGSTOP))
	equal(t, []string{find(""), find("trial")}, []string{"", "trial"})
	check(t, other.process.Kill())
	eventually(t, func() bool { return find("") == "trial" })
	second.start("trial")
	equal(t, find("trial"), "")
}
