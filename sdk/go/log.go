// SPDX-License-Identifier: Apache-2.0

//go:build cgo && !go1.21

package goferbroke

import "log"

// logProblem is the default of Config.OnProblem. Its lines look like those of slog.go.
func logProblem(p Problem, hasEnded bool) {
	switch {
	case hasEnded:
		log.Printf("INFO problem ended problem=%s detail=%q", p.Code, p.Detail)
	case p.Severity == SeverityError:
		log.Printf("ERROR %s problem=%s detail=%q advice=%q", p.Message, p.Code, p.Detail, p.Advice)
	default:
		log.Printf("WARN %s problem=%s detail=%q advice=%q", p.Message, p.Code, p.Detail, p.Advice)
	}
}
