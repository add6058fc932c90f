package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
)

const (
	maxHandlers       = 256
	maxFailureMessage = 1024
)

// Incoming is a request or a query for a Handler.
type Incoming struct {
	Name    string
	Payload []byte
	// Node and Generation identify the caller.
	Node       string
	Generation uint64
	// Query is false for a request to this member alone.
	Query bool
}

// Handler answers one call. Its context ends when the caller cancels or times out, or when the Server ends.
//
// An error or a panic reaches the caller as ErrHandlerFailed with its text. Return ErrNoHandler or ErrOverloaded
// itself, not wrapped, to tell the caller that nothing was done.
type Handler func(ctx context.Context, call Incoming) ([]byte, error)

type serveItem struct {
	Event, Name, Node string
	Call, Generation  uint64
	Payload           blob
}

// Server runs a Handler for one name.
type Server struct {
	client  *Client
	stream  *Stream[serveItem]
	handler Handler
	done    chan struct{}
	err     error

	mu      sync.Mutex
	running map[uint64]context.CancelFunc
}

// Serve makes handler the node's handler for name, until the context ends or the Server is closed. It returns as
// soon as calls can arrive. The name "*" serves every name without a handler of its own, and a name that is
// already served gives ErrBusy. Each call runs in its own goroutine, at most 256 at once.
func (c *Client) Serve(ctx context.Context, name string, handler Handler) (*Server, error) {
	if handler == nil {
		return nil, failure(ErrBadRequest, "the handler is nil")
	}
	stream, err := openStarted[serveItem](ctx, c, "serve", request{"name": name})
	if err != nil {
		return nil, err
	}
	s := &Server{
		client: c, stream: stream, handler: handler,
		done: make(chan struct{}), running: map[uint64]context.CancelFunc{},
	}
	go s.run(ctx)
	return s, nil
}

// Wait blocks until the Server has ended, and returns why: ErrClosed, the context's error or that of the connection.
func (s *Server) Wait() error {
	if s == nil || s.done == nil {
		return errStreamClosed
	}
	<-s.done
	return s.err
}

// Close frees the name and cancels the contexts of running handlers. It does not wait for them, and their callers
// get ErrHandlerFailed. Close always returns nil.
func (s *Server) Close() error {
	if s == nil {
		return nil
	}
	return s.stream.Close()
}

func (s *Server) run(parent context.Context) {
	defer close(s.done)
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	for {
		item, err := s.stream.Next()
		if err != nil {
			s.err = err
			return
		}
		switch item.Event {
		case "request", "query":
			if !s.begin(ctx, item) {
				s.answer(ctx, item.Call, nil, ErrOverloaded)
			}
		case "cancelled":
			s.mu.Lock()
			if cancelCall := s.running[item.Call]; cancelCall != nil {
				cancelCall()
			}
			s.mu.Unlock()
		}
	}
}

// begin starts a handler if there is room. The node's own limit does not count handlers that ignore cancellation.
func (s *Server) begin(parent context.Context, item serveItem) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.running) >= maxHandlers || s.running[item.Call] != nil {
		return false
	}
	ctx, cancel := context.WithCancel(parent)
	s.running[item.Call] = cancel
	go func() {
		defer cancel()
		payload, err := s.handle(ctx, Incoming{item.Name, item.Payload, item.Node, item.Generation, item.Event == "query"})
		// The place is freed first, because the node may send the next call as soon as it has the answer.
		s.mu.Lock()
		delete(s.running, item.Call)
		s.mu.Unlock()
		s.answer(ctx, item.Call, payload, err)
	}()
	return true
}

func (s *Server) handle(ctx context.Context, call Incoming) (payload []byte, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("the handler panicked: %v", reason)
		}
	}()
	return s.handler(ctx, call)
}

func (s *Server) answer(ctx context.Context, call uint64, payload []byte, failed error) {
	if failed == nil {
		failed = s.client.do(ctx, classPlain, "answer", request{"call": call, "payload": blob(payload)}, nil)
		if failed == nil || errors.Is(failed, ErrNotFound) {
			return
		}
		// The answer was refused, perhaps for its size. The call is still open, and its caller should know why.
	}
	code := ErrHandlerFailed.Code
	// A handler that passes on the error of its own Request has run, so only the Err values themselves count.
	if own, ok := failed.(*Error); ok && (own == ErrNoHandler || own == ErrOverloaded) {
		code = own.Code
	}
	message := fmt.Sprint(failed) // Unlike Error, this survives a nil pointer inside the interface.
	if len(message) > maxFailureMessage {
		message = message[:maxFailureMessage]
	}
	// If this fails too, the call or the connection has ended, and the node tells the caller.
	_ = s.client.do(ctx, classPlain, "answer",
		request{"call": call, "code": code, "message": strings.ToValidUTF8(message, "?")}, nil)
}
