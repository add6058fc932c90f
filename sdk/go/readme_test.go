// SPDX-License-Identifier: Apache-2.0

package goferbroke

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadmeExample(t *testing.T) {
	readme, err := os.ReadFile("README.md")
	must(t, err)
	_, rest, _ := strings.Cut(string(readme), "```go\n")
	program, _, _ := strings.Cut(rest, "```")
	source := filepath.Join(t.TempDir(), "main.go")
	must(t, os.WriteFile(source, []byte(program), 0o600))

	// The same flags as this test's own build let Go reuse the compiled package.
	arguments := append(append([]string{"run"}, buildFlags...), source)
	command := exec.Command("go", arguments...)
	command.Stderr = os.Stderr
	output, err := command.Output()
	must(t, err)
	equal(t, string(output), "0.75 <nil>\n")
}

var buildFlags []string
