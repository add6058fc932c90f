package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/kristianJW54/GoferBroke/sdk/go/follow"
	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

// Follow keeps a shared value in memory, converted to the type of the fallback, until it or the client is closed.
// It waits for the value. At the context's deadline, or after Options.WaitTimeout if there is none, it returns all
// the same, and the result has the fallback until a synced node answers. See also Options.AllowStale.
func Follow[T Value](ctx context.Context, c *Client, group, key string, fallback T) (*follow.Value[T], error) {
	g, err := c.followShared(ctx, Filter{Group: group, Key: key})
	if err != nil {
		return nil, err
	}
	return follow.NewValue(g, key, fallback), nil
}

// FollowGroup is Follow for all shared values of a group.
func (c *Client) FollowGroup(ctx context.Context, group string) (*follow.Group, error) {
	return c.followShared(ctx, Filter{Group: group})
}

func (c *Client) followShared(ctx context.Context, filter Filter) (*follow.Group, error) {
	if err := c.checkStart(ctx); err != nil {
		return nil, err
	}
	if filter.Group == "" {
		return nil, failure(ErrGroupSize, "the group is empty")
	}
	fields := filter.fields()
	fields["mark_synced"] = true
	t := c.newTask(context.Background(), fmt.Sprintf("follow values of the group %q", filter.Group))
	values := mirror.New[any](t.stop)
	fill := func(conn *Client) error {
		defer values.MarkStale()
		f := newFeed(t, conn, values)
		if c.options.AllowStale {
			f.allowStale("shared_list", filter.fields(), decodeShared)
		}
		return conn.each(t.life, classMarked, "shared_watch", fields, func(item json.RawMessage) error {
			e, err := decodeShared(item)
			if err == nil {
				f.apply(e)
			}
			return err
		})
	}
	if err := t.start(ctx, fill); err != nil {
		return nil, err
	}
	return follow.NewGroup(filter.Group, values, c.options.Logger.Printf), nil
}

func decodeShared(item []byte) (element[any], error) {
	var w wireValue
	if err := unmarshal(item, &w); err != nil {
		return element[any]{}, err
	}
	entry, err := w.entry()
	return element[any]{w.Event, entry.Key, entry.Value}, err
}

// An element is one step of a watch.
type element[V any] struct {
	event, key string
	value      V
}

type feedState int

const (
	feedCollecting feedState = iota // readers keep the old state until the new one is complete
	feedPreviewing                  // readers see each element at once, on top of the old state
	feedLive                        // the node is synced, and each element is a change
)

// syncProbeMs is how long a start with AllowStale waits for the sync before it takes what the node has.
const syncProbeMs = 20

// A feed fills a copy from the watch on one connection.
type feed[V any] struct {
	task    *task
	conn    *Client
	copy    *mirror.Map[V]
	state   feedState
	next    map[string]V
	awaited map[string]bool // the keys that the start still waits for, beside an unsynced node
}

func newFeed[V any](t *task, conn *Client, m *mirror.Map[V]) *feed[V] {
	m.SetSource(mirror.Source{Silence: conn.silence})
	return &feed[V]{task: t, conn: conn, copy: m, next: map[string]V{}, awaited: map[string]bool{}}
}

// allowStale must come before the watch. An unsynced node's watch does not mark the end of its first elements, so a
// listing says which keys to wait for. Only the watch fills the copy.
func (f *feed[V]) allowStale(listing string, fields request, decode func([]byte) (element[V], error)) {
	if f.copy.Age() != mirror.Never {
		return
	}
	f.state = feedPreviewing
	if f.task.state.Load() != taskStarting {
		return
	}
	if f.conn.do(f.task.life, classCall, "wait_synced", request{"timeout_ms": ownTimeout(syncProbeMs)}, nil) == nil {
		return
	}
	note := func(item json.RawMessage) error {
		e, err := decode(item)
		f.awaited[e.key] = true
		return err
	}
	err := f.conn.each(f.task.life, classStream, listing, fields, note)
	for errors.Is(err, ErrBusy) && sleep(f.task.life, firstPause) == nil && f.task.state.Load() == taskStarting {
		err = f.conn.each(f.task.life, classStream, listing, fields, note)
	}
	// After any other error, the watch reports the cause.
	isListed := err == io.EOF || errors.Is(err, ErrNotSynced)
	if isListed && len(f.awaited) == 0 {
		f.task.markReady()
	}
}

func (f *feed[V]) apply(e element[V]) {
	if e.event == "synced" && f.state != feedLive {
		f.copy.Replace(f.next)
		f.state = feedLive
		f.next = nil
		f.task.markReady()
	}
	if e.event != "set" && e.event != "deleted" {
		return
	}
	if f.state != feedCollecting {
		f.copy.Update(e.key, e.value, e.event == "set")
	}
	if f.state == feedLive {
		return
	}
	if e.event == "set" {
		f.next[e.key] = e.value
	} else {
		delete(f.next, e.key)
	}
	if f.awaited[e.key] {
		delete(f.awaited, e.key)
		if len(f.awaited) == 0 {
			f.task.markReady()
		}
	}
}
