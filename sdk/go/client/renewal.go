// SPDX-License-Identifier: Apache-2.0

package client

import (
	"os"
	"sync"
)

// A renewable is a credential that is read again for each connection. It keeps its last good content, because a
// connection may begin while the files are being replaced.
type renewable[T any] struct {
	sources []pemSource
	read    func() (T, error)
	logf    func(string, ...any)

	mu        sync.Mutex
	good      T
	hasWarned bool // since the last good read
}

func newRenewable[T any](logf func(string, ...any), read func() (T, error), sources ...pemSource) (*renewable[T], error) {
	first, err := read()
	if err != nil {
		return nil, err
	}
	return &renewable[T]{sources: sources, read: read, logf: logf, good: first}, nil
}

func (r *renewable[T]) current() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.canReadAgain() {
		return r.good
	}
	next, err := r.read()
	if err == nil {
		r.good = next
	} else if !r.hasWarned {
		r.logf("goferbroke: keeping the previous TLS credentials until their files are usable again: %v", err)
	}
	r.hasWarned = err != nil
	return r.good
}

// canReadAgain leaves out pipes and terminals, which give their content once and then block.
func (r *renewable[T]) canReadAgain() bool {
	hasFile := false
	for _, source := range r.sources {
		if source.path == "" {
			continue
		}
		if status, err := os.Stat(source.path); err == nil && status.Mode()&(os.ModeNamedPipe|os.ModeCharDevice) != 0 {
			return false
		}
		hasFile = true
	}
	return hasFile
}
