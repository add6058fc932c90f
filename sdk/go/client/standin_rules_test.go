// SPDX-License-Identifier: Apache-2.0

package client

import (
	"encoding/json"
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
)

type refusalCase struct {
	catalog.Definition
	Name, Call, Error string
	Group, Key, Value string
	TagCount          int `json:"tag_count"`
	MetadataCount     int `json:"metadata_count"`
}

func readRefusals(t *testing.T) []refusalCase {
	text, err := os.ReadFile("../../../Tests/conformance/refusals.json")
	if errors.Is(err, os.ErrNotExist) {
		t.Skip("Tests/conformance is only in the repository")
	}
	check(t, err)
	repetition := regexp.MustCompile(`"([^"]+)\{(\d+)\}"`)
	expanded := repetition.ReplaceAllStringFunc(string(text), func(found string) string {
		parts := repetition.FindStringSubmatch(found)
		count, err := strconv.Atoi(parts[2])
		check(t, err)
		return `"` + strings.Repeat(parts[1], count) + `"`
	})
	var list struct{ Cases []refusalCase }
	check(t, json.Unmarshal([]byte(expanded), &list))
	equal(t, len(list.Cases) > 0, true)
	return list.Cases
}

func (r refusalCase) definition() catalog.Definition {
	d := r.Definition
	for i := 0; i < r.TagCount; i++ {
		d.Tags = append(d.Tags, strconv.Itoa(i))
	}
	if d.Metadata == nil {
		d.Metadata = map[string]string{}
	}
	for i := 0; i < r.MetadataCount; i++ {
		d.Metadata[strconv.Itoa(i)] = ""
	}
	return d
}

// codeFrom makes the call, and returns the code of its error, or "".
func (r refusalCase) codeFrom(t *testing.T, c *Client) string {
	ctx := testContext(t)
	var err error
	switch r.Call {
	case "announce":
		var a *Announcement
		a, err = c.Announce(ctx, r.definition())
		check(t, a.Withdraw(ctx))
	case "follow_service":
		_, err = c.FollowService(ctx, r.Service)
	case "set_shared":
		_, err = c.SetShared(ctx, r.Group, r.Key, r.Value, nil)
	case "delete_shared":
		_, err = c.DeleteShared(ctx, r.Group, r.Key, nil)
	default:
		t.Fatalf("unknown call %q", r.Call)
	}
	var refusal *Error
	if errors.As(err, &refusal) {
		return refusal.Code
	}
	check(t, err)
	return ""
}

func TestStandInRefusesWhatANodeRefuses(t *testing.T) {
	_, _, node := oneNode(t)
	beside := dial(t, node.socket, &Options{SettleTime: -1})
	// Swift's types cannot hold these weights.
	cases := append(readRefusals(t),
		refusalCase{Name: "negative weight", Call: "announce", Definition: weighted(-1), Error: "invalid_argument"},
		refusalCase{Name: "weight 65535", Call: "announce", Definition: weighted(65535)},
		refusalCase{Name: "weight 65536", Call: "announce", Definition: weighted(65536), Error: "invalid_argument"},
	)
	for _, r := range cases {
		standIn := NewStandIn()
		code := r.codeFrom(t, beside)
		if got := r.codeFrom(t, standIn.Client()); got != code {
			t.Errorf("%s: the stand-in gave %q, and the node %q", r.Name, got, code)
		}
		// The list serves all languages, and has one code for these two.
		if code == ErrBadRequest.Code {
			code = ErrInvalidArgument.Code
		}
		if code != r.Error {
			t.Errorf("%s: the node gave %q, want %q", r.Name, code, r.Error)
		}
		standIn.Close()
	}
}

func weighted(weight int) catalog.Definition {
	return catalog.Definition{Service: "cart", Port: 80, Weight: weight}
}
