package client

import (
	"context"
	"io"
	"sync"
	"time"
)

// itemOverhead is counted for each buffered element, so that empty elements cannot fill the memory.
const itemOverhead = 64

// An exchange is one request, with the elements and the last answer that have arrived for it.
type exchange struct {
	client *Client
	class  class
	id     uint32
	// patience is the time until which the exchange outlasts a silent node.
	patience time.Time

	sent     chan bool     // gets one value: whether the request was sent
	arrived  chan struct{} // an element was added
	taken    chan struct{} // an element was removed
	ended    chan struct{} // closed when no more elements will be added; last and err are then final
	finished chan struct{} // closed when the node no longer works on the request

	mu    sync.Mutex
	items [][]byte
	size  int
	last  []byte
	err   error
}

func newExchange(c *Client, class class, patience time.Time) *exchange {
	return &exchange{
		client: c, class: class, patience: patience, sent: make(chan bool, 1),
		arrived: make(chan struct{}, 1), taken: make(chan struct{}, 1),
		ended: make(chan struct{}), finished: make(chan struct{}),
	}
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

func (x *exchange) end(last []byte, err error) (first bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if isClosed(x.ended) {
		return false
	}
	x.last, x.err = last, err
	x.client.waiting.Delete(x)
	close(x.ended)
	return true
}

// finish is called once, by the goroutine that removed x from the open requests.
func (x *exchange) finish(last []byte, err error) {
	x.end(last, err)
	close(x.finished)
}

// abandon ends the exchange with err and cancels the request. It never blocks.
func (x *exchange) abandon(err error) {
	if !x.end(nil, err) {
		return
	}
	go func() {
		if !<-x.sent {
			return
		}
		select {
		case x.client.out <- frame{kind: typeCancel, id: x.id, payload: []byte("{}")}:
		case <-x.finished:
		}
	}()
}

func (x *exchange) unread() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.size
}

func (x *exchange) push(item []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !isClosed(x.ended) {
		x.items = append(x.items, item)
		x.size += len(item) + itemOverhead
		signal(x.arrived)
	}
}

// pop waits for an element. It returns io.EOF when the exchange has ended and none is left.
func (x *exchange) pop() ([]byte, error) {
	for {
		x.mu.Lock()
		if len(x.items) > 0 {
			item := x.items[0]
			x.items[0], x.items = nil, x.items[1:]
			x.size -= len(item) + itemOverhead
			x.mu.Unlock()
			signal(x.taken)
			return item, nil
		}
		ended := isClosed(x.ended)
		x.mu.Unlock()
		if ended {
			return nil, io.EOF
		}
		select {
		case <-x.arrived:
		case <-x.ended:
		}
	}
}

// wait returns the last answer, and cancels the request if ctx ends first.
func (x *exchange) wait(ctx context.Context) ([]byte, error) {
	select {
	case <-x.ended:
	case <-ctx.Done():
		x.abandon(ctx.Err())
	}
	return x.last, x.err
}
