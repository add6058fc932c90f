// SPDX-License-Identifier: Apache-2.0

// Package mirror has the local copy behind package follow. A client or an embedded node fills it.
package mirror

import (
	"math"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
)

// Never is the age of a copy that has not been filled.
const Never = time.Duration(math.MaxInt64)

// An Item lasts as long as its key keeps its value.
type Item[V any] struct {
	Value     V
	WasLogged atomic.Bool
}

// A Map is a copy with one writer and any number of readers.
type Map[V any] struct {
	stop func()

	mu         sync.RWMutex
	items      map[string]*Item[V] // nil until the first Replace
	staleSince time.Time
	changed    chan struct{}
}

// New returns an empty copy. Its Close calls stop.
func New[V any](stop func()) *Map[V] { return &Map[V]{stop: stop, changed: make(chan struct{})} }

// Replace swaps in a complete and current state.
func (m *Map[V]) Replace(values map[string]V) {
	items := make(map[string]*Item[V], len(values))
	differs := m.items == nil || len(m.items) != len(values)
	for key, value := range values {
		item := m.items[key]
		if item == nil || !reflect.DeepEqual(item.Value, value) {
			item, differs = &Item[V]{Value: value}, true
		}
		items[key] = item
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.items, m.staleSince = items, time.Time{}
	if differs {
		m.notify()
	}
}

// Update sets or deletes one key. Replace must come first.
func (m *Map[V]) Update(key string, value V, exists bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if item := m.items[key]; !exists && item != nil {
		delete(m.items, key)
		m.notify()
	} else if exists && (item == nil || !reflect.DeepEqual(item.Value, value)) {
		m.items[key] = &Item[V]{Value: value}
		m.notify()
	}
}

func (m *Map[V]) notify() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// MarkStale lets the age grow until the next Replace.
func (m *Map[V]) MarkStale() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.staleSince.IsZero() {
		m.staleSince = time.Now()
	}
}

// Get returns nil for a key without a value.
func (m *Map[V]) Get(key string) *Item[V] {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.items[key]
}

// Each visits one consistent state, in any order.
func (m *Map[V]) Each(visit func(key string, value *V)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for key, item := range m.items {
		visit(key, &item.Value)
	}
}

// Age implements follow.Copy.
func (m *Map[V]) Age() time.Duration {
	m.mu.RLock()
	defer m.mu.RUnlock()
	switch {
	case m.items == nil:
		return Never
	case m.staleSince.IsZero():
		return 0
	}
	return time.Since(m.staleSince) + 1 // A coarse clock must not make it look current.
}

// Changed implements follow.Copy.
func (m *Map[V]) Changed() <-chan struct{} {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.changed
}

// Close implements follow.Copy.
func (m *Map[V]) Close() error {
	m.stop()
	m.MarkStale()
	return nil
}
