package client

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"
)

const (
	defaultHeartbeatInterval = 5 * time.Second
	// maxUnanswered is the number of heartbeats in a row that the node may leave unanswered.
	maxUnanswered = 4
	// overdueAfter is the number of heartbeat intervals of silence after which a copy is no longer current.
	overdueAfter = 2
	// heartbeatID is the request id of every heartbeat, and of no request.
	heartbeatID = math.MaxUint32
	// writeChunk is the unit in which a large write shows progress.
	writeChunk = 64 << 10
	// deadlineGrace lets a request end with its own timeout rather than with the node's silence.
	deadlineGrace = time.Second
)

// endlessVerbs have streams on which silence is normal, so only heartbeats can show that the node is frozen.
var endlessVerbs = map[string]bool{
	"watch": true, "shared_watch": true, "events": true, "user_events": true, "monitor": true, "serve": true,
	"services_watch": true,
}

// ownTimeout is a timeout_ms that the caller did not choose.
type ownTimeout int64

// patienceOf returns the time until which the caller wants to wait even for a silent node, or zero.
func patienceOf(ctx context.Context, verb string, fields request) time.Time {
	if ctx == nil || endlessVerbs[verb] {
		return time.Time{}
	}
	if deadline, ok := ctx.Deadline(); ok {
		return deadline.Add(deadlineGrace)
	}
	timeout, ok := fields["timeout_ms"]
	if _, isOwn := timeout.(ownTimeout); ok && !isOwn {
		// Call takes a number of any type.
		if ms, err := strconv.ParseFloat(fmt.Sprint(timeout), 64); err == nil && ms > 0 {
			return time.Now().Add(time.Duration(math.Min(ms*float64(time.Millisecond), float64(maxTimeout))) + deadlineGrace)
		}
	}
	return time.Time{}
}

// heartbeatLoop sends PING even on a busy connection, because a proxy may time each direction separately. It counts
// heartbeats instead of measuring time, so a pause of this process counts as one interval at most.
func (c *Client) heartbeatLoop() {
	timer := time.NewTimer(c.options.HeartbeatInterval)
	defer timer.Stop()
	hasGivenUp := false // on a request or stream, during this silence
	for unanswered := 0; ; unanswered++ {
		select {
		case <-timer.C:
			timer.Reset(c.options.HeartbeatInterval)
		case <-c.done:
			return
		}
		impatient, hasPatient := c.waitingExchanges()
		// A client whose callers all accept the wait loses nothing by outlasting a pause of the node.
		if c.progressed.Swap(false) || c.stalled.Load() || (len(impatient) == 0 && !hasGivenUp) {
			unanswered, hasGivenUp = 0, false
		}
		if unanswered >= maxUnanswered {
			silence := failure(ErrDisconnected, "the node has not answered heartbeats for %v; it is frozen or unreachable",
				maxUnanswered*c.options.HeartbeatInterval)
			if !hasPatient {
				c.shutdown(silence)
				return
			}
			for _, x := range impatient {
				x.abandon(silence)
			}
			hasGivenUp = true
		}
		signal(c.pingDue)
	}
}

// waitingExchanges returns the exchanges that a silent node must end, and whether others wait for their deadline.
func (c *Client) waitingExchanges() (impatient []*exchange, hasPatient bool) {
	now := time.Now()
	c.waiting.Range(func(key, _ any) bool {
		if x := key.(*exchange); now.Before(x.patience) {
			hasPatient = true
		} else {
			impatient = append(impatient, x)
		}
		return true
	})
	return impatient, hasPatient
}

// silence implements mirror.Source. It reads only the clock, so it is right even if no goroutine of the client runs.
func (c *Client) silence() time.Duration {
	silence := time.Since(c.created) - time.Duration(c.heard.Load())
	if c.standIn != nil || silence <= overdueAfter*c.options.HeartbeatInterval {
		return 0
	}
	return silence
}

// progressReader reads from the node. Any bytes count as progress, because a PONG may wait behind a large frame.
type progressReader struct{ client *Client }

func (r progressReader) Read(buffer []byte) (int, error) {
	count, err := r.client.conn.Read(buffer)
	if count > 0 {
		r.client.progressed.Store(true)
		r.client.heard.Store(int64(time.Since(r.client.created)))
	}
	return count, err
}

// writeChunks counts the chunks of a large frame as progress, because no PING can overtake it on a slow path.
func (c *Client) writeChunks(data []byte) error {
	for ; len(data) > writeChunk; data = data[writeChunk:] {
		if _, err := c.conn.Write(data[:writeChunk]); err != nil {
			return err
		}
		c.progressed.Store(true)
	}
	_, err := c.conn.Write(data)
	return err
}
