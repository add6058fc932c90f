package client

import (
	"context"
	"errors"
	"sync"
)

// A task is work that a client takes up again on each connection: a watch, a topic or an announcement.
type task struct {
	client *Client
	what   string // completes "cannot …"
	// endsAtRefusal is for a task whose owner reads err. Others log a late refusal and keep trying.
	endsAtRefusal bool

	life  context.Context
	stop  context.CancelFunc
	once  sync.Once
	ready chan struct{} // closed when start no longer reports errors
	done  chan struct{}
	err   error // final once done is closed
}

func (c *Client) newTask(parent context.Context, what string) *task {
	t := &task{client: c, what: what, ready: make(chan struct{}), done: make(chan struct{})}
	t.life, t.stop = c.lifetime(parent)
	return t
}

func (t *task) markReady() { t.once.Do(func() { close(t.ready) }) }

// start runs the task, and waits for markReady or a refusal. If neither comes in time, the task goes on.
func (t *task) start(ctx context.Context, work func(conn *Client) error) error {
	go t.run(work)
	wait, cancel := t.client.limitWait(ctx)
	defer cancel()
	select {
	case <-t.ready:
	case <-t.done:
	case <-wait.Done():
		if wait.Err() == context.Canceled {
			t.stop()
			return wait.Err()
		}
		t.client.options.Logger.Printf("goferbroke: cannot %s yet, and will keep trying: no node is ready", t.what)
	}
	if t.markReady(); !isClosed(t.ready) {
		<-t.done
		return t.err
	}
	return nil
}

func (t *task) run(work func(conn *Client) error) {
	defer close(t.done)
	defer t.stop()
	t.err = t.repeat(work)
	if err := t.client.Err(); err != nil {
		t.err = err
	}
	t.once.Do(func() {})
}

func (t *task) repeat(work func(conn *Client) error) error {
	c, logged := t.client, ""
	for pauses := backoff(0); ; {
		conn, err := c.connection(t.life)
		if err == nil {
			err = work(conn)
		}
		if t.life.Err() != nil {
			return t.life.Err()
		}
		if !c.reconnects() || c.Err() != nil {
			return err
		}
		if conn == nil {
			// A credential was refused. The redialer logs that, so only a waiting start needs to know.
			if t.once.Do(func() {}); !isClosed(t.ready) {
				return err
			}
			_ = sleep(t.life, longestPause)
			continue
		}
		if conn.Err() != nil {
			pauses, logged = 0, ""
			continue
		}
		pause := pauses.next()
		if !isOutage(err) {
			// This takes the place of markReady if start is still waiting.
			if t.once.Do(func() {}); t.endsAtRefusal || !isClosed(t.ready) {
				return err
			}
			if err.Error() != logged {
				logged = err.Error()
				c.options.Logger.Printf("goferbroke: cannot %s, and will keep trying: %v", t.what, err)
			}
			// The node may still hold a topic for this client's previous connection.
			if !errors.Is(err, ErrBusy) {
				pause = refusalPause
			}
		}
		connected, stop := conn.lifetime(t.life)
		_ = sleep(connected, pause)
		stop()
	}
}
