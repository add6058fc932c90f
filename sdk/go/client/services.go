package client

import (
	"context"
	"fmt"
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
	"github.com/kristianJW54/GoferBroke/sdk/go/follow"
	"github.com/kristianJW54/GoferBroke/sdk/go/internal/mirror"
)

var errNoServiceName = failure(ErrBadRequest, "the name of the service is empty")

func decodeInstance(item []byte) (element[mirror.Instance], error) {
	var w struct {
		catalog.Instance
		Event, Node, Address string
		SameZone             bool `json:"same_zone"`
		TimedOut             bool `json:"timed_out"`
		Checks               []struct {
			catalog.Check
			TTLMs   int64 `json:"ttl_ms"`
			GraceMs int64 `json:"grace_ms"`
		}
	}
	w.Weight, w.Metadata = 1, map[string]string{}
	err := unmarshal(item, &w)
	i := w.Instance
	i.Member, i.Host, i.WarningWeight = w.Node, w.Address, w.Weight
	i.IsTimedOut = w.TimedOut
	if i.ID == "" {
		i.ID = i.Service
	}
	for _, check := range w.Checks {
		check.TTL, check.Grace = time.Duration(check.TTLMs)*time.Millisecond, time.Duration(check.GraceMs)*time.Millisecond
		i.Checks = append(i.Checks, check.Check)
	}
	return element[mirror.Instance]{w.Event, mirror.Key(i), mirror.Instance{Instance: i, IsInOwnZone: w.SameZone}}, err
}

func (c *Client) newService(parent context.Context, service string, allowsStale bool) (*follow.Service, *task, func(*Client) error) {
	t := c.newTask(parent, fmt.Sprintf("follow the service %q", service))
	s := &serviceCopy{name: service, task: t, allowsStale: allowsStale, instances: mirror.New[mirror.Instance](t.stop), lost: mirror.Losses{}}
	return follow.NewService(s.instances, s.pick), t, s.fill
}

// FollowService is Follow for the instances of a service.
func (c *Client) FollowService(ctx context.Context, service string) (*follow.Service, error) {
	if err := c.checkStart(ctx); err != nil {
		return nil, err
	}
	if service == "" {
		return nil, errNoServiceName
	}
	s, t, fill := c.newService(context.Background(), service, c.options.AllowStale)
	if err := t.start(ctx, fill); err != nil {
		return nil, err
	}
	return s, nil
}

// readService uses a watch, because a listing does not say whether it is complete.
func (c *Client) readService(ctx context.Context, service string, allowsStale bool) (*follow.Service, error) {
	if err := c.checkCall(ctx); err != nil {
		return nil, err
	}
	wait, cancel := c.limitWait(ctx)
	defer cancel()
	s, t, fill := c.newService(wait, service, allowsStale)
	defer t.stop()
	go t.run(fill)
	select {
	case <-t.ready:
		return s, nil
	case <-t.done:
	}
	if t.err != context.DeadlineExceeded {
		return nil, t.err
	}
	if _, err := c.connection(wait); err != nil {
		return nil, err
	}
	return nil, wrap(ErrNotSynced, "the node is not synced yet", t.err)
}

// Instances returns the instances of a service, or of all for "", whatever their health. They are sorted by service,
// member and ID, and both of their weights are the present one. It waits until the node is synced.
func (c *Client) Instances(ctx context.Context, service string) ([]catalog.Instance, error) {
	s, err := c.readService(ctx, service, false)
	if err != nil {
		return nil, err
	}
	return s.Instances(), nil
}

// Pick returns an offered instance, chosen at random by weight, from the node's zone if that has one, or ErrNotFound.
// It waits until the node is synced, unless Options.AllowStale is set and the node already has such an instance.
// It fetches the whole list, so use FollowService to pick often.
func (c *Client) Pick(ctx context.Context, service string) (catalog.Instance, error) {
	return c.PickWith(ctx, service, catalog.PickOptions{})
}

// PickWith is Pick with options. A followed service also remembers what its node has forgotten.
func (c *Client) PickWith(ctx context.Context, service string, options catalog.PickOptions) (catalog.Instance, error) {
	if service == "" {
		return catalog.Instance{}, errNoServiceName
	}
	if err := c.checkCall(ctx); err != nil {
		return catalog.Instance{}, err
	}
	wait, cancel := c.limitWait(ctx)
	defer cancel()
	s, err := c.readService(wait, service, c.options.AllowStale)
	if err != nil {
		return catalog.Instance{}, err
	}
	isSynced := s.Age() != follow.Never
	if instance, err := s.PickWith(options); err == nil || isSynced {
		return instance, err
	}
	// The node is not synced, so it may yet learn of an instance.
	if s, err = c.readService(wait, service, false); err != nil {
		return catalog.Instance{}, err
	}
	return s.PickWith(options)
}

// WatchService streams the result of Instances, and again after each change. A slow reader skips to the newest list.
func (c *Client) WatchService(ctx context.Context, service string) (*Stream[[]catalog.Instance], error) {
	if err := c.checkCall(ctx); err != nil {
		return nil, err
	}
	s, t, fill := c.newService(ctx, service, false)
	t.endsAtRefusal = true
	changed := s.Changed()
	go t.run(fill)
	return &Stream[[]catalog.Instance]{ctx: ctx, stop: t.stop, source: func(list *[]catalog.Instance) error {
		select {
		case <-changed:
			changed = s.Changed()
			*list = s.Instances()
			return nil
		case <-t.done:
			return t.err
		}
	}}, nil
}
