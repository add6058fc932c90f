// SPDX-License-Identifier: Apache-2.0

//go:build cgo

package goferbroke

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
	"github.com/kristianJW54/GoferBroke/sdk/go/follow"
	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

const (
	followTimeout = 10 * time.Second
	syncPause     = 20 * time.Millisecond
)

// Follow keeps a shared value in memory, converted to the type of the fallback, until it is closed.
// It waits until the node is synced. At the context's deadline, or after 10 seconds if there is none,
// it returns all the same, and the result has the fallback until the node is synced. See also Config.AllowStale.
func Follow[T Value](ctx context.Context, n *Node, group, key string, fallback T) (*follow.Value[T], error) {
	g, err := n.followShared(ctx, Selector{KeyGroup: group, Key: key})
	if err != nil {
		return nil, err
	}
	return follow.NewValue(g, key, fallback), nil
}

// FollowGroup is Follow for all shared values of a group.
func (n *Node) FollowGroup(ctx context.Context, group string) (*follow.Group, error) {
	return n.followShared(ctx, Selector{KeyGroup: group})
}

func (n *Node) followShared(ctx context.Context, selector Selector) (*follow.Group, error) {
	op := fmt.Sprintf("follow the group %.64q", selector.KeyGroup)
	if selector.KeyGroup == "" {
		return nil, &Error{op, ErrGroup, "the group is empty"}
	}
	values, err := startMirror(ctx, n, op, func(life context.Context, values *mirror.Map[any]) {
		w := &sharedWatcher{selector: selector, wake: make(chan struct{}, 1), changed: map[sharedID]struct{}{}}
		w.lag()
		setWatcher(n, n.sharedWatchers, w, true)
		defer setWatcher(n, n.sharedWatchers, w, false)
		for isWoken(life, w.wake) && n.copyShared(w, values) {
		}
	})
	if err != nil {
		return nil, err
	}
	return follow.NewGroup(selector.KeyGroup, values, log.Printf), nil
}

// copyShared returns false if the node has stopped or is no longer synced.
func (n *Node) copyShared(w *sharedWatcher, values *mirror.Map[any]) bool {
	isUsable := func(err error) bool {
		return err == nil || errors.Is(err, ErrNotSynced) && n.allowsStale && values.Age() == follow.Never
	}
	changed, needsListing := w.take(n)
	if needsListing {
		list, err := n.ListShared(w.selector)
		if !isUsable(err) {
			return false
		}
		all := map[string]any{}
		for _, shared := range list {
			all[shared.Key] = shared.Value
		}
		values.Replace(all)
	}
	for id := range changed {
		shared, err := n.GetShared(id.group, id.key)
		if !isUsable(err) && !errors.Is(err, ErrNotFound) {
			return false
		}
		values.Update(id.key, shared.Value, err == nil)
	}
	return true
}

// FollowService is Follow for the instances of a service.
func (n *Node) FollowService(ctx context.Context, service string) (*follow.Service, error) {
	op := fmt.Sprintf("follow the service %.64q", service)
	if !mirror.IsServiceName(service) {
		return nil, &Error{op, ErrInvalid, mirror.ServiceNameRule}
	}
	instances, err := startMirror(ctx, n, op, func(life context.Context, instances *mirror.Map[mirror.Instance]) {
		w := serviceWatcher{strings.ToLower(service), make(chan struct{}, 1)}
		w.wake <- struct{}{}
		setWatcher(n, n.serviceWatchers, w, true)
		defer setWatcher(n, n.serviceWatchers, w, false)
		for isWoken(life, w.wake) && n.copyInstances(w.service, instances) {
		}
	})
	if err != nil {
		return nil, err
	}
	return follow.NewService(instances, func(options catalog.PickOptions) (catalog.Instance, error) {
		isSynced := instances.Age() != follow.Never
		if chosen := mirror.PickWith(instances, options); chosen != nil {
			return chosen.Instance, nil
		}
		if options.Fallback > 0 {
			instance, err := n.PickWith(service, options)
			if !n.allowsStale || !errors.Is(err, ErrNotSynced) {
				return instance, err
			}
		}
		return catalog.Instance{}, pickError(service, isSynced || n.allowsStale)
	}), nil
}

func isWoken(ctx context.Context, wake <-chan struct{}) bool {
	select {
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// fillUntilSynced copies what an unsynced node has.
func fillUntilSynced[V any](life context.Context, n *Node, m *mirror.Map[V], fill func(context.Context, *mirror.Map[V])) {
	// Any listing says whether the node is synced.
	if _, err := n.ListShared(Selector{KeyGroup: "system"}); !errors.Is(err, ErrNotSynced) {
		return
	}
	unsynced, stop := context.WithCancel(life)
	defer stop()
	go func() {
		defer stop()
		for unsynced.Err() == nil && n.WaitSynced(unsynced) != nil {
			time.Sleep(syncPause)
		}
	}()
	m.SetSource(mirror.Source{IsUnsynced: true})
	fill(unsynced, m)
	m.SetSource(mirror.Source{})
}

// startMirror runs fill whenever the node is synced, and waits for the first state.
func startMirror[V any](ctx context.Context, n *Node, op string, fill func(context.Context, *mirror.Map[V])) (*mirror.Map[V], error) {
	// An earlier call of the application's start may have used up the deadline.
	if err := n.checkWait(ctx, op); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	life, stop := context.WithCancel(n.life)
	m := mirror.New[V](stop)
	filled := m.Changed()
	go func() {
		if n.allowsStale {
			fillUntilSynced(life, n, m, fill)
		}
		for ; life.Err() == nil; time.Sleep(syncPause) {
			if n.WaitSynced(life) == nil {
				fill(life, m)
				m.MarkStale()
			}
		}
	}()
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, followTimeout)
		defer cancel()
	}
	select {
	case <-filled:
	case <-life.Done():
		return nil, n.stoppedError(op)
	case <-ctx.Done():
		if ctx.Err() == context.Canceled {
			stop()
			return nil, contextError(ctx, op)
		}
		log.Printf("goferbroke: %s: the node is not synced yet; using defaults until it is", op)
	}
	return m, nil
}
