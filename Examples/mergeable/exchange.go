// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log"
	"math/rand"
	"time"

	goferbroke "github.com/kristianJW54/GoferBroke/sdk/go"
)

const (
	exchangeTimeout = 10 * time.Second
	maxDueExchanges = 64
)

// State is the program's own data. Its methods are called concurrently.
type State interface {
	// Snapshot encodes the whole state, in at most 4 MiB.
	Snapshot() ([]byte, error)
	// Merge takes a snapshot or a broadcast change. Their order and repetitions must not matter.
	Merge(data []byte) error
}

// An Exchange makes a State converge on all members that run one with the same topic.
type Exchange struct {
	node  *goferbroke.Node
	topic string
	state State
	due   chan string // members that have joined or returned
}

// StartExchange exchanges the state with each member that joins or returns, and with a random one
// once per interval, which must be positive. It runs until the node stops.
func StartExchange(node *goferbroke.Node, topic string, state State, interval time.Duration) (*Exchange, error) {
	e := &Exchange{node, topic, state, make(chan string, maxDueExchanges)}
	if err := node.Handle(topic, e.answer); err != nil {
		return nil, err
	}
	events, err := node.Events(context.Background())
	if err != nil {
		return nil, err
	}
	present, err := node.GetAllParticipants() // These may have joined before Events.
	if err != nil {
		return nil, err
	}
	for _, member := range present {
		e.schedule(member)
	}
	go e.listen(events)
	go e.run(interval)
	return e, nil
}

// Broadcast sends a change that the caller has applied. A later exchange repairs a lost one.
func (e *Exchange) Broadcast(ctx context.Context, change []byte) error {
	return e.node.Emit(ctx, e.topic, change, goferbroke.Target{})
}

// PushPull sends the state to one member, and merges that member's state.
func (e *Exchange) PushPull(member string) error {
	ctx, cancel := context.WithTimeout(context.Background(), exchangeTimeout)
	defer cancel()
	ours, err := e.state.Snapshot()
	if err != nil {
		return err
	}
	theirs, err := e.node.Request(ctx, member, e.topic, ours)
	if err != nil {
		return err
	}
	return e.state.Merge(theirs)
}

func (e *Exchange) answer(_ context.Context, request goferbroke.Request) ([]byte, error) {
	if err := e.state.Merge(request.Payload); err != nil {
		return nil, err
	}
	return e.state.Snapshot()
}

func (e *Exchange) schedule(member string) {
	select {
	case e.due <- member:
	default: // The periodic exchange makes up for it.
	}
}

func (e *Exchange) listen(events <-chan goferbroke.Event) {
	for event := range events {
		if event.Member == e.node.Name() {
			continue
		}
		switch event.Kind {
		case goferbroke.EventMemberJoined, goferbroke.EventMemberRestarted, goferbroke.EventMemberStatus:
			if event.Status == goferbroke.Alive {
				e.schedule(event.Member)
			}
		case goferbroke.EventUser:
			if event.Topic != e.topic {
				continue
			}
			if err := e.state.Merge(event.Payload); err != nil {
				log.Printf("cannot merge a change from %s: %v", event.Member, err)
			}
		}
	}
}

func (e *Exchange) run(interval time.Duration) {
	random := rand.New(rand.NewSource(time.Now().UnixNano()))
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case member := <-e.due:
			if err := e.PushPull(member); err != nil {
				log.Printf("cannot exchange state with %s: %v", member, err)
			}
		case <-ticker.C:
			if others, err := e.node.GetAllParticipants(); err == nil && len(others) > 0 {
				e.schedule(others[random.Intn(len(others))])
			}
		case <-e.node.Done():
			return
		}
	}
}
