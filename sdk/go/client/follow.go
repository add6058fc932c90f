package client

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/kristianJW54/GoferBroke/sdk/go/follow"
	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

// Follow keeps a shared value in memory, converted to the type of the fallback, until it or the client is closed.
// It waits for the value. At the context's deadline, or after Options.WaitTimeout if there is none, it returns all
// the same, and the result has the fallback until a synced node answers.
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
	if err := c.checkCall(ctx); err != nil {
		return nil, err
	}
	if filter.Group == "" {
		return nil, failure(ErrGroupSize, "the group is empty")
	}
	fields := filter.fields()
	fields["mark_synced"] = true
	t := c.newTask(context.Background(), fmt.Sprintf("follow values of the group %q", filter.Group))
	values, fill := newMirror(t, "shared_watch", fields, decodeShared)
	if err := t.start(ctx, fill); err != nil {
		return nil, err
	}
	return follow.NewGroup(filter.Group, values, c.options.Logger.Printf), nil
}

func decodeShared(item []byte) (event, key string, value any, err error) {
	var w wireValue
	if err := unmarshal(item, &w); err != nil {
		return "", "", nil, err
	}
	entry, err := w.entry()
	return w.Event, entry.Key, entry.Value, err
}

// newMirror returns a copy, and the work with which the task keeps it current.
func newMirror[V any](
	t *task, verb string, fields request, decode func([]byte) (event, key string, value V, err error),
) (*mirror.Map[V], func(*Client) error) {
	m := mirror.New[V](t.stop)
	return m, func(conn *Client) error {
		defer m.MarkStale()
		next := map[string]V{} // Readers keep the old state until this one is complete.
		return conn.each(t.life, classMarked, verb, fields, func(item json.RawMessage) error {
			switch event, key, value, err := decode(item); {
			case err != nil:
				return err
			case event == "synced" && next != nil:
				m.Replace(next)
				next = nil
				t.markReady()
			case next == nil && (event == "set" || event == "deleted"):
				m.Update(key, value, event == "set")
			case event == "set":
				next[key] = value
			case event == "deleted":
				delete(next, key)
			}
			return nil
		})
	}
}
