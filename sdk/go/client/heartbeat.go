package client

import (
	"math"
	"time"
)

const (
	defaultHeartbeatInterval = 5 * time.Second
	// maxUnanswered is the number of heartbeats in a row that the node may leave unanswered.
	maxUnanswered = 4
	// heartbeatID is the request id of every heartbeat, and of no request.
	heartbeatID = math.MaxUint32
	// writeChunk is the unit in which a large write shows progress.
	writeChunk = 64 << 10
)

// heartbeatLoop sends PING even on a busy connection, because a proxy may time each direction separately. It counts
// heartbeats instead of measuring time, so a pause of this process counts as one interval at most.
func (c *Client) heartbeatLoop() {
	timer := time.NewTimer(c.options.HeartbeatInterval)
	defer timer.Stop()
	for unanswered := 0; ; unanswered++ {
		select {
		case <-timer.C:
			timer.Reset(c.options.HeartbeatInterval)
		case <-c.done:
			return
		}
		// A client that waits for nothing loses nothing by outlasting a pause of the node.
		if _, open := c.lookup(heartbeatID); c.progressed.Swap(false) || c.stalled.Load() || open == 0 {
			unanswered = 0
		}
		if unanswered >= maxUnanswered {
			c.shutdown(failure(ErrDisconnected, "the node has not answered heartbeats for %v; it is frozen or unreachable",
				maxUnanswered*c.options.HeartbeatInterval))
			return
		}
		signal(c.pingDue)
	}
}

// progressReader reads from the node. Any bytes count as progress, because a PONG may wait behind a large frame.
type progressReader struct{ client *Client }

func (r progressReader) Read(buffer []byte) (int, error) {
	count, err := r.client.conn.Read(buffer)
	if count > 0 {
		r.client.progressed.Store(true)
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
