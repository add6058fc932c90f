// SPDX-License-Identifier: Apache-2.0

//go:build cgo

package goferbroke

import "sort"

// changeOverhead is about the memory of a waiting change, without its names and its value.
const changeOverhead = 256

// A backlog has the changes that wait for one consumer of Watch. It keeps every change up to the limits of a queue,
// and beyond them only the newest change of each key. So a consumer that is behind needs no new listing, during
// which it would fall behind again. Node.mu guards it.
type backlog struct {
	changes []Change
	bytes   int // of their values

	newest map[valueID]numberedChange // all are later than changes
	count  uint64                     // numbers them
	// Sets in newest are limited by the values that exist. Deletions are not, so their memory is counted.
	deletedBytes int

	needsReset bool // changes were lost, so later ones are of no use
}

type numberedChange struct {
	Change
	number       uint64
	deletedBytes int
}

func (b *backlog) push(change Change) {
	if b.needsReset {
		return
	}
	size := change.size()
	if b.newest == nil && len(b.changes) < queueLength && b.bytes+size <= queueBytes {
		b.changes = append(b.changes, change)
		b.bytes += size
		return
	}
	if b.newest == nil {
		b.newest = map[valueID]numberedChange{}
	}
	b.count++
	id, entry := change.id(), numberedChange{Change: change, number: b.count}
	if change.Kind == ChangeDeleted {
		entry.deletedBytes = changeOverhead + len(id.member) + len(id.group) + len(id.key) + size
	}
	b.deletedBytes += entry.deletedBytes - b.newest[id].deletedBytes
	b.newest[id] = entry
	if b.deletedBytes > queueBytes {
		b.reset()
	}
}

func (b *backlog) reset() {
	b.newest = nil
	b.needsReset = true
}

// inOrder returns the changes in the order in which they happened, which SetOrdered relies on.
func (b *backlog) inOrder() []Change {
	later := make([]numberedChange, 0, len(b.newest))
	for _, entry := range b.newest {
		later = append(later, entry)
	}
	sort.Slice(later, func(i, j int) bool { return later[i].number < later[j].number })
	all := b.changes
	for _, entry := range later {
		all = append(all, entry.Change)
	}
	return all
}
