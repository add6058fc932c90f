// SPDX-License-Identifier: Apache-2.0

//go:build cgo

package goferbroke

// The limits of what can wait for one consumer: items, and bytes of their values or payloads.
const (
	queueLength = 1024
	queueBytes  = 64 << 20
)

// A queue is a channel whose sender never blocks. Its last place is reserved for a lag notice, so
// every dropped item has a notice at its position. Node.mu guards sending.
type queue[T any] struct {
	items     chan T
	notice    T
	sizeOf    func(T) int
	sizes     []int // of the items that were in the channel at the last push, oldest first
	bytes     int   // the sum of sizes
	isLagging bool  // the newest item is the notice
}

func newQueue[T any](notice T, sizeOf func(T) int) *queue[T] {
	return &queue[T]{items: make(chan T, queueLength+1), notice: notice, sizeOf: sizeOf}
}

func (q *queue[T]) push(item T) {
	// The consumer reads the channel directly, so only its length tells what has been taken.
	for waiting := len(q.items); len(q.sizes) > waiting; q.sizes = q.sizes[1:] {
		q.bytes -= q.sizes[0]
	}
	switch size := q.sizeOf(item); {
	case len(q.sizes) < queueLength && q.bytes+size <= queueBytes:
		q.send(item, size)
		q.isLagging = false
	case !q.isLagging:
		q.send(q.notice, 0)
		q.isLagging = true
	}
}

func (q *queue[T]) send(item T, size int) {
	q.sizes = append(q.sizes, size)
	q.bytes += size
	q.items <- item
}
