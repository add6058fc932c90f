// SPDX-License-Identifier: Apache-2.0

package goferbroke

// #include "bridge.h"
import "C"

import (
	"context"
	"errors"
	"sort"
)

// A SharedChange is one step of WatchShared. Its Kind is ChangeSet, or ChangeDeleted for a deletion
// or an expiry, which has only KeyGroup and Key.
type SharedChange struct {
	Kind ChangeKind
	SharedValue
}

// A sharedWatcher queues keys, not values, and reads a key when its turn comes. So an event that
// is older than a listing cannot take the consumer back, and a slow consumer holds no values.
type sharedWatcher struct {
	selector Selector
	wake     chan struct{}
	sent     map[sharedID]sharedVersion // the values that the consumer has; only its goroutine uses it

	// Node.mu guards the rest.
	changed      map[sharedID]struct{} // at most queueLength keys
	needsListing bool
}

// Two processes of one name can choose the same stamp, so the time tells their writes apart.
type sharedVersion struct {
	stamp     uint64
	writer    string
	writtenMs int64
}

// WatchShared delivers the selected shared values, first the current ones and then their changes,
// deletions and expiries. A slow consumer skips to the newest state of each key, and never gets
// ChangeReset. A key never goes back to an older write. Until the node is synced, the first values
// may be incomplete or outdated. The selector must have no Member. The channel is closed when ctx
// ends or the node stops.
func (n *Node) WatchShared(ctx context.Context, selector Selector) (<-chan SharedChange, error) {
	const op = "watch shared"
	if err := n.checkWait(ctx, op); err != nil {
		return nil, err
	}
	if err := selector.checkShared(op); err != nil {
		return nil, err
	}
	w := &sharedWatcher{
		selector: selector, wake: make(chan struct{}, 1),
		sent: map[sharedID]sharedVersion{}, changed: map[sharedID]struct{}{},
	}
	w.lag()
	setWatcher(n, n.sharedWatchers, w, true)
	out := make(chan SharedChange)
	go func() {
		defer close(out)
		defer setWatcher(n, n.sharedWatchers, w, false)
		n.forwardShared(ctx, w, out)
	}()
	return out, nil
}

func (n *Node) forwardShared(ctx context.Context, w *sharedWatcher, out chan<- SharedChange) {
	for {
		select {
		case <-w.wake:
		case <-ctx.Done():
			return
		case <-n.life.Done():
			return
		}
		changed, needsListing := w.take(n)
		if needsListing {
			changed = w.differences(n)
		}
		keys := make([]sharedID, 0, len(changed))
		for id := range changed {
			keys = append(keys, id)
		}
		sort.Slice(keys, func(i, j int) bool { return keys[i].isBefore(keys[j]) })
		for _, id := range keys {
			if change, ok := w.read(n, id); ok && !deliver(ctx, n, out, change) {
				return
			}
		}
	}
}

// take empties the queue.
func (w *sharedWatcher) take(n *Node) (changed map[sharedID]struct{}, needsListing bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	changed, needsListing = w.changed, w.needsListing
	w.changed, w.needsListing = map[sharedID]struct{}{}, false
	return changed, needsListing
}

// differences returns the keys whose state is not the one that the consumer has.
func (w *sharedWatcher) differences(n *Node) map[sharedID]struct{} {
	keys := map[sharedID]struct{}{}
	for id := range w.sent {
		keys[id] = struct{}{}
	}
	// An unsynced node reports the missing values when they arrive, and a closed one ends the watch.
	_ = n.visitShared("watch shared", w.selector, func(view *C.gb_shared_value) {
		if id := sharedIDOf(view); w.sent[id] == (sharedVersion{uint64(view.stamp), goString(view.writer), int64(view.written_ms)}) {
			delete(keys, id)
		} else {
			keys[id] = struct{}{}
		}
	})
	return keys
}

// read returns the change that brings the consumer up to date with one key, if it needs one.
func (w *sharedWatcher) read(n *Node, id sharedID) (SharedChange, bool) {
	sent, wasSent := w.sent[id]
	shared, err := n.GetShared(id.group, id.key)
	if err == nil {
		w.sent[id] = sharedVersion{shared.Stamp, shared.Writer, shared.Written.UnixMilli()}
		return SharedChange{ChangeSet, shared}, w.sent[id] != sent
	}
	if !wasSent || errors.Is(err, ErrClosed) {
		return SharedChange{}, false
	}
	delete(w.sent, id)
	return SharedChange{ChangeDeleted, SharedValue{KeyGroup: id.group, Key: id.key}}, true
}

func (n *Node) dispatchShared(e *C.gb_event) {
	record := e.record
	if record == nil {
		record = e.before
	}
	var view C.gb_shared_value
	C.gb_shared_view(record, e.time_us, &view)
	n.mu.Lock()
	defer n.mu.Unlock()
	for w := range n.sharedWatchers {
		if w.selector.matchesShared(&view) {
			w.note(sharedIDOf(&view))
		}
	}
}

func (w *sharedWatcher) note(id sharedID) {
	if len(w.changed) < queueLength {
		w.changed[id] = struct{}{}
	} else {
		w.needsListing = true
	}
	signal(w.wake)
}

// lag makes the watcher compare all values with what the consumer has.
func (w *sharedWatcher) lag() {
	w.needsListing = true
	signal(w.wake)
}
