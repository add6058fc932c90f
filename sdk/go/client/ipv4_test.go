// SPDX-License-Identifier: Apache-2.0

package client

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestHostsAreReadAsTheVectorsSay(t *testing.T) {
	text, err := os.ReadFile("../../../Tests/Vectors/ipv4.txt")
	if errors.Is(err, os.ErrNotExist) {
		t.Skip("Tests/Vectors is only in the repository")
	}
	check(t, err)
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		if host := strings.Fields(line)[0]; host != "#" {
			standard, form := readIPv4(host)
			results := map[ipv4Form]string{ipv4Other: "other", ipv4Clear: standard, ipv4Ambiguous: "ambiguous", ipv4Irregular: "irregular"}
			equal(t, host+" "+results[form], line)
		}
	}
}
