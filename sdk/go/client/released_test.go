// SPDX-License-Identifier: Apache-2.0

package client

import (
	"errors"
	"testing"
)

func TestOnlyABadRequestWithoutACauseIsSentAgain(t *testing.T) {
	for answer, want := range map[string][]int{
		`{"error":{"code":"bad_request"}}`:                           {2, 1},
		`{"error":{"code":"bad_request","cause":"invalid_request"}}`: {2},
		`{"error":{"code":"bad_request","cause":"unknown_field"}}`:   {2},
		`{"error":{"code":"forbidden"}}`:                             {2},
	} {
		fields := request{"lease_ms": 1, "age_ms": 1}
		var fieldCounts []int
		err := sendAllowing04("announce", fields, func() error {
			fieldCounts = append(fieldCounts, len(fields))
			return decodeAnswer([]byte(answer), nil)
		})
		equal(t, []any{fieldCounts, err != nil}, []any{want, true})
	}
}

func TestWordingDoesNotMakeANodeTooOld(t *testing.T) {
	ctx, c, _ := oneNode(t)
	fails(t, c.explainRefusedWatch(ctx, request{"mark_synced": true}, failure(ErrBadRequest, "mark_synced")), ErrBadRequest)
}

func TestNodeListsItsFieldsAndGivesCauses(t *testing.T) {
	ctx, c, _ := oneNode(t)
	for field, want := range map[string]bool{"checks": true, "colour": false} {
		isSupported, err := c.supports(ctx, "announce", field)
		equal(t, []any{isSupported, err}, []any{want, nil})
	}
	var refusal *Error
	if err := c.Call(ctx, "members", request{"colour": 1}, nil); !errors.As(err, &refusal) {
		t.Fatalf("got %v", err)
	}
	equal(t, refusal.Cause, "unknown_field")
}
