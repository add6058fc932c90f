// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"sort"
	"strings"
	"sync"
)

// words is a set that only grows, so a merge is a union. It prints itself after each change.
type words struct {
	mu  sync.Mutex
	set map[string]bool
}

func (w *words) Snapshot() ([]byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return []byte(w.text()), nil
}

func (w *words) Merge(data []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := len(w.set)
	for _, word := range strings.Fields(string(data)) {
		w.set[word] = true
	}
	if len(w.set) > before {
		fmt.Println("words:", w.text())
	}
	return nil
}

func (w *words) text() string {
	var list []string
	for word := range w.set {
		list = append(list, word)
	}
	sort.Strings(list)
	return strings.Join(list, " ")
}
