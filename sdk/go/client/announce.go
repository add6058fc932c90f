package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kristianJW54/GoferBroke/sdk/go/catalog"
)

const (
	// handOverTime is how long a restarted node offers an instance without its client.
	handOverTime = 3 * time.Second
	maxOutput    = 4096
)

var errWithdrawn = failure(ErrClosed, "the announcement has ended")

// An Announcement offers a service instance until it is withdrawn or its client ends.
type Announcement struct {
	task      *task
	instance  json.RawMessage
	ttl       time.Duration
	announced time.Time
	id        atomic.Value

	turn        chan struct{} // a lock that a context can give up on; it orders the requests and guards the rest
	holder      *Client       // the connection that last announced it
	health      catalog.Health
	output      string
	reported    time.Time
	isWithdrawn bool
}

func encodeInstance(d catalog.Definition) (json.RawMessage, error) {
	switch {
	case d.Service == "":
		return nil, errNoServiceName
	case d.Port < 1 || d.Port > 65535:
		return nil, failure(ErrBadRequest, "the port must be from 1 to 65535, not %d", d.Port)
	case len(d.Checks) > 0 || d.WarningWeight != 0:
		return nil, failure(ErrBadRequest, "only an embedded node takes Checks and WarningWeight; use TTL and Report")
	case !validText(d.ID) || !validText(d.Tags) || !validText(d.Metadata):
		return nil, failure(ErrBadRequest, "the ID, tags and metadata must be valid UTF-8")
	}
	return json.Marshal(struct {
		Service  string            `json:"service"`
		Port     int               `json:"port"`
		ID       string            `json:"id,omitempty"`
		Address  string            `json:"address,omitempty"`
		Tags     []string          `json:"tags,omitempty"`
		Metadata map[string]string `json:"metadata,omitempty"`
		Weight   int               `json:"weight,omitempty"`
		TTL      int64             `json:"ttl_ms,omitempty"`
	}{d.Service, d.Port, d.ID, d.Address, d.Tags, d.Metadata, d.Weight, milliseconds(d.TTL)})
}

// Announce offers an instance while this process runs and answers. The default ID is SERVICE-PORT or
// SERVICE-ADDRESS-PORT, so the workers of one application share an instance. The context limits only the wait.
// With Options.Reconnect, Announce also succeeds if no node comes in time, and announces when one does.
func (c *Client) Announce(ctx context.Context, definition catalog.Definition) (*Announcement, error) {
	if err := c.checkCall(ctx); err != nil {
		return nil, err
	}
	instance, err := encodeInstance(definition)
	if err != nil {
		return nil, err
	}
	t := c.newTask(context.Background(), fmt.Sprintf("announce %q", definition.Service))
	a := &Announcement{task: t, instance: instance, ttl: definition.TTL, announced: time.Now(), turn: make(chan struct{}, 1)}
	if c.reconnects() {
		err = t.start(ctx, a.hold)
	} else {
		go t.run(a.hold)
		select {
		case <-t.ready:
		case <-t.done:
			err = t.err
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		go a.Withdraw(context.Background()) // The node may still accept a request that the caller gave up on.
		return nil, err
	}
	c.announcements.Store(a, nil)
	return a, nil
}

// ID returns the instance's ID, or "" until a node has accepted it.
func (a *Announcement) ID() string {
	if a == nil {
		return ""
	}
	id, _ := a.id.Load().(string)
	return id
}

func (a *Announcement) lock(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	select {
	case a.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a *Announcement) unlock() { <-a.turn }

func (a *Announcement) hold(conn *Client) error {
	a.turn <- struct{}{}
	err := a.task.life.Err()
	if err == nil {
		// It is never cancelled, because Withdraw must know the outcome.
		err = a.send(context.Background(), conn)
	}
	a.unlock()
	if err != nil {
		return err
	}
	conn.renewing.Do(func() { go conn.renewAnnouncements() })
	a.task.markReady()
	select {
	case <-conn.done:
	case <-a.task.life.Done():
	}
	return conn.Err()
}

func (a *Announcement) send(ctx context.Context, conn *Client) error {
	fields := request{"instance": a.instance, "lease_ms": milliseconds(maxUnanswered * conn.options.HeartbeatInterval)}
	if a.health != "" && a.ttl > 0 && time.Since(a.reported) > a.ttl {
		// Reconnecting must not count as a report. A worker that never reports leaves the health to the others.
		fields["health"], fields["output"] = catalog.Failing, "no report within the TTL"
	} else if a.health != "" {
		fields["health"], fields["output"] = a.health, a.output
	}
	// The ages tell the node which worker announced and reported last.
	fields["age_ms"] = time.Since(a.announced).Milliseconds()
	if a.health != "" {
		fields["report_age_ms"] = time.Since(a.reported).Milliseconds()
	}
	answer, err := ask[struct{ ID string }](ctx, conn, classPlain, "announce", fields)
	if errors.Is(err, ErrBadRequest) {
		// A node of release 0.4 refuses the ages.
		delete(fields, "age_ms")
		delete(fields, "report_age_ms")
		answer, err = ask[struct{ ID string }](ctx, conn, classPlain, "announce", fields)
	}
	if err == nil {
		a.holder = conn
		a.id.Store(answer.ID)
	}
	return err
}

func (c *Client) renewAnnouncements() {
	life, stop := c.lifetime(context.Background())
	defer stop()
	for sleep(life, c.options.HeartbeatInterval) == nil {
		_ = c.do(life, classPlain, "announce_renew", nil, nil) // The next one brings back what has lapsed.
	}
}

// Report sets the health to Healthy, Warning, Starting or Failing. With Options.Reconnect it does not wait for a
// node that is away, because the next one gets the last report.
func (a *Announcement) Report(ctx context.Context, health catalog.Health, output string) error {
	if a == nil || a.task == nil || a.task.life.Err() != nil {
		return errWithdrawn
	}
	if !health.IsOffered() && health != catalog.Starting && health != catalog.Failing {
		return failure(ErrBadRequest, "the health must be healthy, warning, starting or failing, not %q", health)
	}
	if err := a.lock(ctx); err != nil {
		return err
	}
	defer a.unlock()
	if len(output) > maxOutput {
		output = output[:maxOutput]
	}
	a.health, a.output, a.reported = health, strings.ToValidUTF8(output, "?"), time.Now()
	err := a.holder.do(ctx, classPlain, "report_health", request{"id": a.ID(), "health": health, "output": a.output}, nil)
	if c := a.task.client; c.reconnects() && isOutage(err) {
		return c.Err()
	}
	return err
}

// Withdraw ends the announcement. If that removes the instance, it returns after Options.SettleTime, so that you can
// then stop the listener without losing a request. If the context ends first, the withdrawal goes on.
func (a *Announcement) Withdraw(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	if a == nil || a.task == nil {
		return nil
	}
	a.task.stop()
	result := make(chan error, 1)
	go func() { result <- a.withdraw() }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a *Announcement) withdraw() error {
	c := a.task.client
	defer c.announcements.Delete(a)
	a.turn <- struct{}{}
	defer a.unlock()
	if a.isWithdrawn || a.holder == nil || a.hasTwin() {
		return nil
	}
	a.isWithdrawn = true
	wait, cancel := context.WithTimeout(context.Background(), handOverTime)
	defer cancel()
	var answer struct{ Removed bool }
	err := c.retry(wait, func(conn *Client) (bool, error) {
		// Only a holder can end an instance that a restarted node has taken over.
		if conn != a.holder {
			if err := a.send(context.Background(), conn); err != nil {
				return true, err
			}
		}
		return true, conn.do(context.Background(), classPlain, "withdraw", request{"id": a.ID()}, &answer)
	})
	if answer.Removed {
		time.Sleep(c.options.SettleTime)
	}
	if isOutage(err) || errors.Is(err, ErrNoNode) {
		return nil // The hold ends with its connection.
	}
	return err
}

// hasTwin finds a running announcement with the same ID. The node counts only one hold for each connection.
func (a *Announcement) hasTwin() (found bool) {
	a.task.client.announcements.Range(func(key, _ any) bool {
		other := key.(*Announcement)
		found = other.ID() == a.ID() && other.task.life.Err() == nil
		return !found
	})
	return found
}
