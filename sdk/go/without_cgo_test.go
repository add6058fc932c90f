// SPDX-License-Identifier: Apache-2.0

package goferbroke

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestBuildWithoutCgoExplainsItself(t *testing.T) {
	command := exec.Command("go", "build", ".")
	command.Env = append(os.Environ(), "CGO_ENABLED=0")
	output, _ := command.CombinedOutput()
	// One line names the package, and one has the only error.
	lines := strings.Split(strings.TrimSpace(string(output)), "\n")
	if len(lines) != 2 || !strings.Contains(lines[1], "CGO_ENABLED=1") || !strings.Contains(lines[1], "sdk/go/client") {
		t.Errorf("go build printed:\n%s", output)
	}
}
