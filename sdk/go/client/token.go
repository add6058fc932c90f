// SPDX-License-Identifier: Apache-2.0

package client

import (
	"regexp"
	"strings"
)

var tokenLine = regexp.MustCompile(`^([!-~]+)([` + pemSpaces + `]+(?i:read-only|read-write))?([` + pemSpaces + `]+#.*)?$`)

const minFileToken = 16

// readToken returns the first token of a file. Its errors never quote the file's text.
func readToken(path string) (string, error) {
	text, err := readStart(path, maxPEMSize+1)
	if err != nil {
		return "", wrap(ErrUnauthorized, "cannot read the token file", err)
	}
	if len(text) > maxPEMSize {
		return "", failure(ErrUnauthorized, "token file %s: it is larger than 4 MiB; check the path", path)
	}
	for index, line := range splitLines(string(text)) {
		line = strings.Trim(line, pemSpaces)
		if line == "" || line[0] == '#' {
			continue
		}
		match := tokenLine.FindStringSubmatch(line)
		if match == nil || len(match[1]) < minFileToken || len(match[1]) > maxToken {
			return "", failure(ErrUnauthorized,
				"token file %s: line %d is not a token of %d to %d printable ASCII characters, with an optional role",
				path, index+1, minFileToken, maxToken)
		}
		token := match[1]
		if first := token[:1]; strings.Contains("\"'`", first) && strings.HasSuffix(token, first) {
			return "", failure(ErrUnauthorized, "token file %s: line %d has quotes around the token; remove them", path, index+1)
		}
		return token, nil
	}
	return "", failure(ErrUnauthorized, "token file %s: no token found; make one with `gofer keygen`", path)
}
