package client

import (
	"context"
	"errors"
	"sync/atomic"
)

// The states of a task. It leaves the first one once.
const (
	taskStarting int32 = iota // its owner waits, and gets a refusal as an error
	taskRunning               // its owner has gone on
	taskFailed                // it ended while it was starting
)

// A task is work that a client takes up again on each connection: a watch, a topic or an announcement.
type task struct {
	client *Client
	what   string // completes "cannot …"
	// endsAtRefusal is for a task whose owner reads err. Others log a late refusal and keep trying.
	endsAtRefusal bool

	life  context.Context
	stop  context.CancelFunc
	state atomic.Int32
	ready chan struct{} // closed in the state taskRunning
	done  chan struct{}
	err   error // final once done is closed
}

func (c *Client) newTask(parent context.Context, what string) *task {
	t := &task{client: c, what: what, ready: make(chan struct{}), done: make(chan struct{})}
	t.life, t.stop = c.lifetime(parent)
	return t
}

func (t *task) markReady() {
	if t.state.CompareAndSwap(taskStarting, taskRunning) {
		close(t.ready)
	}
}

// failStart reports whether the task was still starting, so that its owner gets the error.
func (t *task) failStart() bool { return t.state.CompareAndSwap(taskStarting, taskFailed) }

// start runs the task, and waits for markReady or a refusal. If neither comes in time, the task keeps running.
func (t *task) start(ctx context.Context, work func(conn *Client) error) error {
	go t.run(work)
	wait, cancel := t.client.limitStart(ctx)
	defer cancel()
	select {
	case <-t.ready:
	case <-t.done:
	case <-wait.Done():
		if wait.Err() == context.Canceled {
			t.stop()
			return wait.Err()
		}
		t.client.noteTimeout(ctx)
		t.client.options.Logger.Printf("goferbroke: cannot %s yet, and will keep trying: no node is ready", t.what)
	}
	t.markReady()
	if t.state.Load() == taskFailed {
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
	t.failStart()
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
			if t.failStart() {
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
			if t.failStart() || t.endsAtRefusal {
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
