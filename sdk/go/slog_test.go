// SPDX-License-Identifier: Apache-2.0

//go:build go1.21

package goferbroke

import (
	"log/slog"
	"strings"
	"testing"
)

func TestLogEvents(t *testing.T) {
	var output strings.Builder
	log := LogEvents(slog.New(slog.NewTextHandler(&output, nil)))
	log(Event{Kind: EventUser, Topic: "only at debug level"})
	log(Event{Kind: EventMemberStatus, Member: "b", Status: Dead})
	_, line, _ := strings.Cut(output.String(), " ")
	equal(t, line, "level=WARN msg=\"member status changed\" member=b status=dead\n")
}
