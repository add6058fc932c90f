// SPDX-License-Identifier: Apache-2.0

package goferbroke

// queueLength is the number of items that can wait for one consumer.
const queueLength = 1024

// A queue is a channel whose sender never blocks. Its last place is reserved for a lag notice, so
// every dropped item has a notice at its position. Node.mu guards sending.
type queue[T any] struct {
	items     chan T
	notice    T
	isLagging bool // the newest item is the notice
}

func newQueue[T any](notice T) *queue[T] {
	return &queue[T]{items: make(chan T, queueLength+1), notice: notice}
}

func (q *queue[T]) push(item T) {
	switch {
	case len(q.items) < queueLength:
		q.items <- item
		q.isLagging = false
	case !q.isLagging:
		q.items <- q.notice
		q.isLagging = true
	}
}
