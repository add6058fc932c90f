// SPDX-License-Identifier: Apache-2.0

package goferbroke

// #include "bridge.h"
import "C"

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// AnyTopic registers a handler for all topics that have none of their own.
const AnyTopic = "*"

// A Request is an incoming request or query.
type Request struct {
	From    string // the calling member
	Topic   string
	Payload []byte
	IsQuery bool
}

// A Handler answers a request or query, on a goroutine of its own. Its context ends when the caller
// cancels, the caller's deadline passes or this node has stopped; Leave and Stop wait for it first.
// If it returns an error or panics, the caller gets ErrHandler with the message.
type Handler func(ctx context.Context, request Request) ([]byte, error)

// A runningCall is an incoming call whose handler runs or waits for its turn.
type runningCall struct {
	id        C.uint64_t
	ctx       context.Context
	cancel    context.CancelFunc
	goroutine atomic.Uint64 // that runs the handler
	hasSlot   atomic.Bool   // in Node.handlerSlots
}

// callKey finds the runningCall in a handler's context.
type callKey struct{}

// Handle serves a topic from now on, and replaces its previous handler. A node serves up to 256.
func (n *Node) Handle(topic string, handler Handler) error {
	if handler == nil {
		return &Error{"handle", ErrInvalid, "the handler is nil; use RemoveHandler to stop serving a topic"}
	}
	return n.serve("handle", topic, handler)
}

// RemoveHandler stops serving a topic. It does not interrupt handlers that are running.
func (n *Node) RemoveHandler(topic string) error { return n.serve("remove handler", topic, nil) }

func (n *Node) serve(op, topic string, handler Handler) error {
	if !n.enter() {
		return n.stoppedError(op)
	}
	defer n.exit()
	n.serveMu.Lock()
	defer n.serveMu.Unlock()
	previous := n.swapHandler(topic, handler)
	err := n.check(op, C.bridge_serve(n.c, topic, handler != nil))
	if err != nil {
		n.swapHandler(topic, previous)
	}
	return err
}

func (n *Node) swapHandler(topic string, handler Handler) Handler {
	n.mu.Lock()
	defer n.mu.Unlock()
	previous := n.handlers[topic]
	if handler == nil {
		delete(n.handlers, topic)
	} else {
		n.handlers[topic] = handler
	}
	return previous
}

// dispatchRequest starts a goroutine for each call. The library admits at most GB_CALLS_MAX of them.
func (n *Node) dispatchRequest(e *C.gb_event) {
	id := e.call
	request := Request{goString(e.name), goString(e.text), clone(borrow(e.payload)), e.flags&C.GB_CALL_IS_QUERY != 0}
	n.mu.Lock()
	defer n.mu.Unlock()
	handler := n.handlers[request.Topic]
	if handler == nil {
		handler = n.handlers[AnyTopic]
	}
	if handler == nil {
		n.answer(id, ErrNoHandler, "")
		return
	}
	ctx, cancel := context.WithTimeout(n.life, time.Duration(e.duration_us)*time.Microsecond)
	call := &runningCall{id: id, ctx: ctx, cancel: cancel}
	n.running[id], n.hasServed = call, true
	go func() {
		defer n.cancelHandler(id)
		select {
		case n.handlerSlots <- struct{}{}:
			call.goroutine.Store(goroutineID())
			call.hasSlot.Store(true)
			defer n.releaseSlot(call)
			if ctx.Err() == nil {
				n.runHandler(context.WithValue(ctx, callKey{}, call), id, handler, request)
			}
		case <-ctx.Done():
		}
	}()
}

func (n *Node) releaseSlot(call *runningCall) {
	if call.hasSlot.Swap(false) {
		<-n.handlerSlots
	}
}

func (n *Node) runHandler(ctx context.Context, id C.uint64_t, handler Handler, request Request) {
	hasReturned := false // recover alone misses panic(nil) and runtime.Goexit.
	defer func() {
		if hasReturned {
			return
		}
		message := fmt.Sprintf("the handler panicked: %v", recover())
		n.publish(Event{Kind: EventHandlerPanic, Member: request.From, Topic: request.Topic, Message: message + "\n" + string(debug.Stack())})
		n.answer(id, ErrHandler, message)
	}()
	payload, err := handler(ctx, request)
	switch {
	case err == nil:
		n.answer(id, C.GB_OK, lend(payload))
	case ctx.Err() == nil: // Otherwise the caller learns the real cause: a timeout, or that this node stopped.
		n.answer(id, ErrHandler, err.Error())
	}
	hasReturned = true
}

func (n *Node) answer(id C.uint64_t, code Code, payload string) {
	if n.enter() {
		defer n.exit()
		C.bridge_answer(n.c, id, C.gb_err(code), payload) // If this fails, the caller gets an error.
	}
}

func (n *Node) cancelHandler(id C.uint64_t) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if call := n.running[id]; call != nil {
		call.cancel()
		delete(n.running, id)
	}
}
