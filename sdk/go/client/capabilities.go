// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"sync"
)

// capabilities are what the node of one connection has listed.
type capabilities struct {
	mu      sync.Mutex
	isKnown bool
	verbs   map[string][]string // each with its fields
}

// supports reports whether the node takes a field that is newer than release 0.5. It asks once for each connection.
func (c *Client) supports(ctx context.Context, verb, field string) (bool, error) {
	listed := &c.capabilities
	listed.mu.Lock()
	defer listed.mu.Unlock()
	if !listed.isKnown {
		answer, err := ask[struct{ Verbs map[string][]string }](ctx, c, classPlain, "capabilities", nil)
		if err != nil && !predatesCapabilities(err) {
			return false, err
		}
		listed.verbs = answer.Verbs
		listed.isKnown = true
	}
	for _, name := range listed.verbs[verb] {
		if name == field {
			return true, nil
		}
	}
	return false, nil
}

// omitUnsupported removes a field that only adds detail, if the node would refuse it. c is nil if no node has come yet.
func (c *Client) omitUnsupported(ctx context.Context, verb string, fields request, name string) error {
	if c == nil || fields[name] == nil {
		return nil
	}
	isTaken, err := c.supports(ctx, verb, name)
	if !isTaken {
		delete(fields, name)
	}
	return err
}
