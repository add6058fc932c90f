// SPDX-License-Identifier: Apache-2.0

//go:build cgo

package goferbroke

// The limits of what can wait for one consumer: items, and bytes of their values or payloads.
const (
	queueLength = 1024
	queueBytes  = 64 << 20
	// User events arrive in batches of up to 4,096, so they have further places of their own.
	userEventQueueLength = 16384
)

// A queue is a channel whose sender never blocks. It has spare places for lag notices, so every
// dropped item has a notice at its position. Node.mu guards sending.
type queue[T any] struct {
	items     chan T
	notice    T
	sizeOf    func(T) int
	isBulk    func(T) bool // nil: there are no places for bulk items
	plain     places
	bulk      places
	waiting   []queued // the items that were in the channel at the last push, oldest first
	bytes     int      // the sum of their sizes
	isLagging bool     // the newest item is the notice
}

type places struct{ used, limit int }

type queued struct {
	size   int
	places *places
}

func newQueue[T any](notice T, sizeOf func(T) int) *queue[T] {
	return &queue[T]{items: make(chan T, queueLength+1), notice: notice, sizeOf: sizeOf, plain: places{limit: queueLength}}
}

// addBulk gives the bulk items of an unused queue their own places, so that they displace no others.
// Notices count as bulk. Beyond its limit, one can follow the last bulk item and each plain item.
func (q *queue[T]) addBulk(length int, isBulk func(T) bool) {
	q.items = make(chan T, length+1+2*queueLength)
	q.isBulk = isBulk
	q.bulk.limit = length
}

func (q *queue[T]) push(item T) {
	// The consumer reads the channel directly, so only the channel's length shows how many items it has taken.
	for length := len(q.items); len(q.waiting) > length; q.waiting = q.waiting[1:] {
		q.bytes -= q.waiting[0].size
		q.waiting[0].places.used--
	}
	forItem, forNotice := &q.plain, &q.plain
	if q.isBulk != nil {
		forNotice = &q.bulk
		if q.isBulk(item) {
			forItem = &q.bulk
		}
	}
	switch size := q.sizeOf(item); {
	case forItem.used < forItem.limit && q.bytes+size <= queueBytes:
		q.send(item, queued{size, forItem})
		q.isLagging = false
	case !q.isLagging:
		q.send(q.notice, queued{0, forNotice})
		q.isLagging = true
	}
}

func (q *queue[T]) send(item T, entry queued) {
	q.waiting = append(q.waiting, entry)
	q.bytes += entry.size
	entry.places.used++
	q.items <- item
}
